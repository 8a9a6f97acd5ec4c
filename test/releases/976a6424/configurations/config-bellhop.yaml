# yaml-language-server: $schema=bellhop.schema.json
#
# bellhop's configuration, with every key. The smallest useful file has `broker.url` and one store. Every other key may be left
# out; it then has the value that its comment calls the default. `bellhop check FILE` prints what a file means, and
# docs/configuration.md explains it.
#
# Sizes are written as in 65536, 64KB or 1.5MiB, and times as in 500ms, 1h30m or 2w; a plain 0 needs no unit. In every value ${NAME}
# and ${NAME:-default} come from the environment, and ${file:/run/secrets/x} from a file (without one newline at its end). bellhop
# puts them in after it has read the YAML, so a password may have any character. An unknown key is an error.

# Files that several services share, with pipelines, routes and queues, as in [shared/pipelines.yaml]. Default: none.
include: []

# The name of this service in logs and in the header x-acemq-origin. Default: the host's name.
service: orders-api

# Where clients connect. Default: a Unix socket at /run/bellhop/bellhop.sock.
listen:
  - unix: /run/bellhop/bellhop.sock # at most 107 bytes
    mode: "0660"                    # default
    group: app                      # optional; without it the process's own group
    allow_uids: [1000]              # optional: who may connect (checked with SO_PEERCRED)
    allow_gids: [1000]              # optional; a client passes by either list
  # For AMQP libraries that cannot open a Unix socket. An address that is not loopback needs `users`. If this file has credentials
  # for the broker (below), a TCP listener needs `users` or `anonymous: true`. If it has none, each client's own go to the broker.
  - tcp: 127.0.0.1:5673
    users: { app: "${APP_PASSWORD:-secret}" }
  - tcp: "[::1]:5673"
    anonymous: true                 # default: false

broker:
  # amqp://[user:password@]host[:port][/vhost]; amqps:// likewise, for TLS; amqp+unix://[user:password@]/path[?vhost=vhost] for a Unix
  # socket; or a list of these, tried in turn. A vhost here is what every client gets; `/` alone names none, `/%2F` names "/". Required.
  url: [amqps://localhost:5671, "amqp://[::1]"]
  # bellhop logs in with these (or with user:password in the URL). Without any, or if both are empty, it passes each client's own
  # credentials on. With a client certificate (tls.cert) it then logs in by that, if the broker offers EXTERNAL.
  username: ${RABBITMQ_USER:-guest}
  password: ${RABBITMQ_PASSWORD:-guest}
  vhosts: ["/", prod]               # optional: what a client may open; default: any, the broker decides
  vhost_map: { "/": prod }          # optional: what the client asks for -> what the broker is asked for
  heartbeat: 60s                    # for both legs; 0 is off. Default: 30s, and for clients the broker's offer
  connect_timeout: 8s               # default; below limits.handshake_timeout
  topology: declared                # default; external: the broker has what `bellhop topology` prints
  # For amqps:// URLs; an error without any. The files are PEM; bellhop reads them at start and at each reload.
  # An empty name means no file.
  tls:
    ca: ${BROKER_CA:-}              # who may sign the broker's certificate; default: the system's CAs
    cert: ${BROKER_CERT:-}          # optional: bellhop's own certificate, and the intermediate ones
    key: ${BROKER_KEY:-}            # its key, without a passphrase
    verify: true                    # default; false: any certificate will do, so anybody on the way can pass for the broker
    server_name: rabbitmq.internal  # bellhop asks for this name (SNI), and it must be in the certificate; default: the URL's host

# Where payloads go. Default: none, and nothing is offloaded.
stores:
  claims:
    type: filesystem
    path: /var/lib/bellhop/claims   # required; a directory that every bellhop of the system mounts
    mode: "0640"                    # default; of the files
    group: app                      # optional
    fsync: true                     # default
    timeout: 2m                     # default: none; once the mount has hung so long, publishes with confirms are nacked
    marker: required                # default; existing: bellhop never creates the marker, for a store in use;
                                    # optional: for a directory that bellhop only reads
    keys: issued                    # default; any: also other names that look like a file's
    retention: 30d                  # bellhop removes older payloads; choose more than any message can wait. Default: never
  archive:
    type: s3                        # AWS S3, MinIO, Ceph RGW and others that speak its API
    endpoint: https://s3.eu-west-1.amazonaws.com   # default: the environment's, else AWS, by the region
    region: eu-west-1               # default: AWS_REGION, AWS_DEFAULT_REGION, the shared files, us-east-1
    bucket: acme-claims             # required
    prefix: orders/                 # default: none; in front of each key; letters, digits, . _ ~ - /
    path_style: true                # default; false: the bucket is part of the host's name
    # Empty or absent: from the environment, web identity, the shared file (AWS_PROFILE), the container or the instance, in this order.
    access_key: ${AWS_ACCESS_KEY_ID:-}
    secret_key: ${AWS_SECRET_ACCESS_KEY:-}
    session_token: ${AWS_SESSION_TOKEN:-}
    sse: none                       # default; AES256, aws:kms[:KEY_ID], aws:kms:dsse[:KEY_ID], aws:fsx, aws:backup
    timeout: 30s                    # default; how long a request may make no progress
    retries: 5                      # default; after timeouts, broken connections, 429 and 5xx. Leave it out, and
                                    # a publish without confirms waits out an outage for a minute
    probe: true                     # default; bellhop writes, reads and removes a small object at start
    retention: 30d                  # what the bucket's lifecycle rule must cover, and `sweep --payloads` goes by. Default: never
  google:
    type: gcs                       # Google Cloud Storage; also endpoint, prefix, timeout, retries, probe and retention, as for s3
    bucket: acme-claims             # required
    credentials_file: /run/secrets/google-key.json   # default: as Google's libraries find their credentials
    retention: 30d
  blobs:
    type: azure                     # Azure Blob Storage; also endpoint, prefix, timeout, retries, probe and retention, as for s3
    account: acme
    container: claims               # required
    # One of the next four. With none: AZURE_STORAGE_CONNECTION_STRING and the other variables in docs/clouds.md.
    identity: workload              # the pod's; managed: the virtual machine's or App Service's
    key: ""                         # an account key, as in ${file:/run/secrets/azure-key}
    sas: ""                         # a shared access signature
    connection_string: ""           # may replace account and endpoint
    client_id: ${AZURE_CLIENT_ID:-} # default; chooses the identity
    retention: 30d
  scratch:
    type: memory                    # for trials: gone when bellhop ends
    compress: zstd                  # default: none. This and `encrypt` work in stores of any type
    encrypt:                        # make your own pair with `bellhop keygen`: nobody has the secret key of this one
      recipients: [age1eq6xxw7wfsy9unuvw24k05qhzdkcvmcekew8zh5ey6at5cswzshq9jf4fa]
      identities: ["${AGE_IDENTITY:-}"]   # secret keys, usually ${file:/run/secrets/age-key}; empty: none

# For every publish, unless its route says otherwise.
claim_check:
  enabled: true                     # default
  store: claims                     # default: the store, when there is exactly one; required with more than one
  failed_store: archive             # default: none; gets the payloads of .dlq, .parked and .failed. Not in a route
  threshold: 64KiB                  # default; a body of this size or more is offloaded, 0 offloads every body
  inline_fallback: 8MiB             # through the broker while the store is down; default: only instead of a drop
  inline_framing: as_needed         # default; always: smaller bodies are framed too
  already_framed: escape            # default; pass: a body that is already framed is left as it is
  replies: false                    # default; true: direct replies are offloaded too, so callers need a bellhop

# For every publish, unless its route says otherwise.
stamp:
  delivery_mode: persistent         # default; for messages that set none: persistent, transient, keep (none)
  message_id: fill                  # default; for messages that set none: fill (a UUID), keep (none)
  envelope: none                    # default; acemq: the x-acemq-* headers

# Named sequences of steps. Pipeline P is the direct exchange P; its step s is the quorum queue P.s.
pipelines:
  fulfilment:
    steps:                          # each a name (any text without commas), or a mapping
      - { name: validate, advance: ack, payload: read, queue: legacy.orders }   # queue: an existing one, not P.s
      - { name: reserve, payload: none, undo: true, undo_queue: restock, retry: [1m, 1h] }   # likewise, not P.s.undo
      - name: dispatch
        advance: reply
        timeout: 5m
        on_timeout: close_connection
        text_headers: false
        on_crash: retry
        retired: false              # default; true leaves it out of new slips
        fails_to:                   # optional; a copy of the input that its worker sends there fails the attempt
          - { exchange: "", routing_key: "dispatch.#", id: { json: task_id } }   # only exchange is required
        own_retries: { exchanges: [delays] }   # optional; where the worker's framework sends retries; or dead_letter
        routing_key: order.new      # optional; the key that the worker sees
        error_reply: { json: err }  # optional; which replies fail the attempt. Or { header: NAME }, or { type: NAME }
    retry: [10s, 1m, 10m]           # default: none; as in `queues`, for each step that has none of its own
    payload: change                 # default, but read with advance: ack; likewise
    on_crash: retry                 # default; likewise
    timeout: off                    # default; likewise
    on_timeout: close_channel       # default; likewise
    text_headers: false             # default; likewise
    advance: publish                # default: a step is done when its worker publishes to bellhop.next;
                                    # ack: when it acknowledges; reply: when it publishes to the reply_to
    undo: false                     # default; true: if a later step fails for good, step s is undone by the
                                    # worker of queue P.s.undo, and the run ends in queue P.failed
    declare: true                   # default: false; exchange, queues and bindings are declared with the
                                    # broker's credentials from this file
    dead_letter: true               # default; false: step queues without x-dead-letter arguments, as the AceMQ
                                    # Pipelines of Java, Go, Ruby and .NET declare them
    envelope: none                  # default; acemq: each hop gets a new x-acemq-id
    result: reply                   # default: discard; the last step's result goes to the start's reply_to
    reply_address: queue            # default; exchange_and_key: a reply_to may also be exchange/key
    failure_reply: { json: err }    # optional; the form of a final failure. Or { header: NAME }, or { type: NAME }
    track: true                     # default: false; what happens to each run is written to the stream
                                    # bellhop.runs, with the broker's credentials from this file

runs:
  keep: 7d                          # default; how long bellhop.runs keeps events, if bellhop declares it

traces:                             # without this section, no spans are sent
  endpoint: http://127.0.0.1:4318   # OTLP over HTTP; default: OTEL_EXPORTER_OTLP_ENDPOINT, else localhost's port 4318
  headers:                          # default: none; write a secret as "${file:/run/secrets/otlp}"
  sample: 1                         # default; the share of runs without a traceparent that are traced

# The first that matches a publish wins. Each key of `match` is optional, and so is `match` itself: without any, every publish
# matches. `claim_check` and `stamp` say only what is different from above.
routes:
  - name: orders                    # required; `bellhop.route` publishes by it
    match:
      exchange: orders
      routing_key: "order.#"        # topic wildcards: * is one word, # is none or more
      headers: { region: eu }       # all of them
    slip:
      pipeline: fulfilment          # starts a slip and sends to its first step
      skip: []                      # default; the steps that this route leaves out
    claim_check: { threshold: 256KiB }
    headers: { x-tenant: acme }     # added when absent
    stamp: { envelope: acemq }
    durability: spool               # default: confirm; spool: a publish is confirmed too when it is on this host's disk (`spool` below)
  - name: refunds
    match: { exchange: refunds }
    slip:
      itinerary:                    # instead of a pipeline: the stops travel in the message
        - { exchange: orders-events, routing_key: refund.check, name: check }
        - { exchange: orders-events, routing_key: refund.pay }
  - name: audit
    match: { exchange: audit }
    to: { exchange: audit.v2, routing_key: all }   # rewrite; each key is optional
    claim_check: { enabled: false }

# What happens to deliveries. The first that matches a queue wins. For a step's queue, the pipeline's keys come first.
queues:
  - match: "mail.*"                 # required; topic wildcards
    retry: [1s, 30s, 5m]            # default: none; a requeued message comes back after each delay in turn,
                                    # and then goes to the queue <queue>.dlq
    on_crash: retry                 # default; requeue: a message that ends its worker never counts as failed
    timeout: 5m                     # default: off; a consumer's oldest delivery fails after this time
    on_timeout: close_channel       # default; close_connection: for libraries that recover only connections
    text_headers: false             # default; true: consumers get every header as text
  - match: audit
    payload: none                   # default: change; read: a hop sends the input's payload on; none: so does
                                    # it, and the worker gets an empty body

kept_queues: classic                # default; quorum: the type of new .dlq, .parked and .failed queues

role:                               # optional: what this service does, for `topology` and `doctor`
  starts: [fulfilment]              # pipelines
  serves: [fulfilment.dispatch]     # queues

slip:
  # Where an itinerary that a message carries may send it. Default: the exchanges that this file names (pipelines, and routes'
  # match, to and itinerary). The default exchange only when "" is written here.
  allowed_exchanges: [orders-events, fulfilment]
  envelope: none                    # default; acemq: each hop of an itinerary gets a new x-acemq-id

consume:
  undeliverable: park               # default; reject: without requeue, so without a dead-letter exchange it drops
  stores: [claims, archive]         # which stores a delivery may be fetched from; default: all
  hold_max: 10m                     # default; how long a delivery, a refused retry or a refused hop is held

# Where publishes of routes with `durability: spool` wait while the broker is away. Needs the broker's credentials in this file.
# Default: none.
spool:
  path: /var/lib/bellhop/spool      # default; a directory of this one bellhop's own, on a disk that outlives a restart of the host
  max_bytes: 1GiB                   # default; of messages that wait or are set aside
  max_age: 7d                       # default; older ones are set aside, not sent
  drain_rate: unlimited             # default; or messages a second, as in 500

# HTTP/1.1 on the listeners above, beside AMQP. Needs the broker's credentials in this file.
http:
  enabled: true                     # default: false
  publish: [orders, audit]          # exchanges that may be published to, topic wildcards, "" for queues; default: none, but routes by name
  consume: ["fulfilment.#"]         # queues that may be received from, topic wildcards; default: none
  confirm_timeout: 10s              # default; how long a request waits for the broker's confirm
  lease_max: 25m                    # default; how long a received message may be kept without an answer
  connections: 256                  # default

limits:                             # all with their defaults
  sessions: 256
  tcp_sessions: 224                 # seven eighths of sessions, and at least 128
  channels_per_session: 2047
  message_bytes: 4GiB
  inflight_bytes: 32MiB             # bodies in memory, all sessions together
  transfers_per_session: 16         # uploads and downloads at one time
  small_transfers_per_session: 64   # the same, of up to 256 KiB each
  handshake_timeout: 10s
  drain_timeout: 20s                # from SIGTERM to the last close

# Where bellhop is watched, and told what to do while it runs (docs/operations.md, "Admin endpoints").
admin:
  socket: /run/bellhop/admin.sock   # default: admin.sock beside the first Unix listener; mode 0600: who may open it may do everything
  tcp: 127.0.0.1:9419               # optional; for looking only: /metrics /healthz /readyz /status and the page at /
  watch: false                      # default; true: bellhop reads this file again when it changes

log:
  level: info                       # default; trace, debug, info, warn, error
  format: text                      # default; json

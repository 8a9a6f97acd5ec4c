# yaml-language-server: $schema=bellhop.schema.json
#
# bellhop's configuration, with every key. The smallest useful file has `broker.url` and one store, and every other key is
# optional. A comment that begins with "default;" or says only "default" marks a value that is the default.
# `bellhop check FILE` prints what a file means, and docs/configuration.md explains each key.
#
# Sizes are written as in 65536, 64KB or 1.5MiB, and times as in 500ms, 1h30m or 2w; a plain 0 needs no unit. In every value ${NAME}
# and ${NAME:-default} come from the environment, and ${file:/run/secrets/x} from a file (without one newline at its end). bellhop
# substitutes them after it has parsed the YAML, so a password may have any character. An unknown key is an error. A relative path
# starts at bellhop's working directory, except in `include`, where it starts at this file's folder.

# Files that several services share, with pipelines, routes and queues, as in [shared/pipelines.yaml]. Default: none.
include: []

# The name of this service in logs and in the header x-acemq-origin. Default: the host's name.
service: orders-api

# Where clients connect. Default: a Unix socket at /run/bellhop/bellhop.sock.
listen:
  - unix: /run/bellhop/bellhop.sock # at most 107 bytes
    mode: "0660"                    # default
    group: app                      # default: the group of bellhop's process
    allow_uids: [1000]              # optional: who may connect (checked with SO_PEERCRED)
    allow_gids: [1000]              # optional; a client needs to match only one of the two lists
  # For AMQP libraries that cannot open a Unix socket. An address that is not loopback needs `users`. If this file has credentials
  # for the broker (below), a TCP listener needs `users` or `anonymous: true`. Otherwise bellhop passes on each client's login.
  - tcp: 127.0.0.1:5673
    users: { app: "${APP_PASSWORD:-secret}" }
  - tcp: "[::1]:5673"
    anonymous: true                 # default: false

broker:
  # amqp://[user:password@]host[:port][/vhost]; amqps:// likewise, for TLS; amqp+unix://[user:password@]/path[?vhost=vhost] for a Unix
  # socket; or a list of these, tried in turn. Required. If the URL names a virtual host, every client is connected to that one.
  # A trailing `/` names no virtual host, and `/%2F` names "/".
  url: [amqps://localhost:5671, "amqp://[::1]"]
  # bellhop logs in with these (or with user:password in the URL). Without any, or if both are empty, it passes each client's own
  # credentials on. With a client certificate (tls.cert) it logs in by the certificate instead, if the broker offers EXTERNAL.
  username: ${RABBITMQ_USER:-guest}
  password: ${RABBITMQ_PASSWORD:-guest}
  vhosts: ["/", prod]               # the virtual hosts that a client may open; default: any that the broker allows
  vhost_map: { "/": prod }          # optional; maps the virtual host that a client asks for to the one that bellhop opens
  heartbeat: 60s                    # for the broker and for clients; 0 is off. Default: 30s, and clients get the broker's offer
  connect_timeout: 8s               # default; must be below limits.handshake_timeout
  topology: declared                # default; external: bellhop declares nothing, and you import `bellhop topology`
  # Allowed only with an amqps:// URL. The files are in PEM format; bellhop reads them at start and at each reload.
  # An empty name means no file.
  tls:
    ca: ${BROKER_CA:-}              # who may sign the broker's certificate; default: the system's CAs
    cert: ${BROKER_CERT:-}          # optional: bellhop's client certificate, followed by any intermediate ones
    key: ${BROKER_KEY:-}            # the certificate's key, without a passphrase
    verify: true                    # default; false accepts any certificate, so others can impersonate the broker
    server_name: rabbitmq.internal  # bellhop asks for this name (SNI), and it must be in the certificate; default: the URL's host

# Where payloads go. Default: none, and nothing is offloaded.
stores:
  claims:
    type: filesystem
    path: /var/lib/bellhop/claims   # required; a directory that all sidecars mount
    mode: "0640"                    # default; the permissions of the stored files
    group: app                      # optional
    fsync: true                     # default
    timeout: 2m                     # default: none; if the mount hangs for this long, publishes with confirms are nacked
    marker: auto                    # default; the store is unavailable while its file .bellhop-store is missing. bellhop
                                    # creates that file at a start, unless the directory may be a bare mount point.
                                    # required: bellhop always creates it. existing: bellhop never creates it.
                                    # optional: no such file is needed, which suits a directory that bellhop only reads
    keys: issued                    # default; claims may name only UUIDs. any: also other names that look like file names
    retention: 30d                  # bellhop removes older payloads; choose more than any message can wait. Default: none
  archive:
    type: s3                        # AWS S3, MinIO, Ceph RGW and others that speak its API
    endpoint: https://s3.eu-west-1.amazonaws.com   # default: the environment's, else AWS, by the region
    region: eu-west-1               # default: AWS_REGION, AWS_DEFAULT_REGION, the shared files, us-east-1
    bucket: acme-claims             # required
    prefix: orders/                 # default: none; put in front of each object's name; letters, digits, . _ ~ - /
    path_style: true                # default; false: the bucket is part of the host's name
    # If these are empty or absent, bellhop tries the environment, web identity, the shared file (AWS_PROFILE), the container and
    # the instance, in this order.
    access_key: ${AWS_ACCESS_KEY_ID:-}
    secret_key: ${AWS_SECRET_ACCESS_KEY:-}
    session_token: ${AWS_SESSION_TOKEN:-}
    sse: none                       # default; AES256, aws:kms[:KEY_ID], aws:kms:dsse[:KEY_ID], aws:fsx, aws:backup
    timeout: 30s                    # default; how long a request may make no progress
    retries: 5                      # default; for timeouts, broken connections, 429 and 5xx. If you leave the key out,
                                    # the upload of a publish without confirms is repeated for up to a minute instead
    probe: true                     # default; bellhop writes, reads and removes a small object at start
    retention: 30d                  # the bucket's lifecycle rule must keep payloads this long, and `sweep --payloads`
                                    # removes older ones. Default: never
  google:
    type: gcs                       # Google Cloud Storage; also endpoint, prefix, timeout, retries, probe and retention, as for s3
    bucket: acme-claims             # required
    credentials_file: /run/secrets/google-key.json   # default: as Google's libraries find their credentials
    retention: 30d
  blobs:
    type: azure                     # Azure Blob Storage; also endpoint, prefix, timeout, retries, probe and retention, as for s3
    account: acme
    container: claims               # required
    # Set one of the next four keys. Otherwise bellhop uses AZURE_STORAGE_CONNECTION_STRING or the other variables in docs/clouds.md.
    identity: workload              # the pod's identity; managed: the identity of the virtual machine or App Service
    key: ""                         # an account key, as in ${file:/run/secrets/azure-key}
    sas: ""                         # a shared access signature
    connection_string: ""           # may replace account and endpoint
    client_id: ${AZURE_CLIENT_ID:-} # default; chooses the identity
    retention: 30d
  scratch:
    type: memory                    # for trying bellhop out; the payloads are lost when it exits
    compress: zstd                  # default: none. This and `encrypt` work in stores of any type
    encrypt:                        # make your own pair with `bellhop keygen`: nobody has the secret key of this one
      recipients: [age1eq6xxw7wfsy9unuvw24k05qhzdkcvmcekew8zh5ey6at5cswzshq9jf4fa]
      identities: ["${AGE_IDENTITY:-}"]   # secret keys, usually ${file:/run/secrets/age-key}; empty: none

# Which bodies go to a store. A route can override these keys.
claim_check:
  enabled: true                     # default
  store: claims                     # default: the store, when there is exactly one; required with more than one
  failed_store: archive             # default: none; gets a copy of the payloads in .dlq, .parked and .failed. Not in a route
  threshold: 64KiB                  # default; a body of this size or more is offloaded, 0 offloads every body
  inline_fallback: 8MiB             # while the store is down, bodies up to this size go through the broker. Default: 8MiB,
                                    # but only as the last resort of a publish without confirms, or of AMQP 1.0
  inline_framing: as_needed         # default; always: smaller bodies get three bytes in front that mark them as inline
  already_framed: escape            # default; pass: a body that already begins like a claim or an inline body stays unchanged
  replies: false                    # default; true: direct replies are offloaded too, so callers need a bellhop

# What bellhop adds to each publish. A route can override these keys.
stamp:
  delivery_mode: persistent         # default; for messages that have none: persistent, transient, or keep (stays unset)
  message_id: fill                  # default; for messages that have none: fill (adds a UUID), or keep (stays unset)
  envelope: none                    # default; acemq: adds the x-acemq-* headers

# Named sequences of steps. A pipeline named P uses the direct exchange P, and its step s uses the quorum queue P.s.
pipelines:
  fulfilment:
    steps:                          # each step is a name (any text without commas), or a mapping
      - { name: validate, advance: ack, payload: read, queue: legacy.orders }   # an existing queue instead of P.s
      - { name: reserve, payload: none, undo: true, undo_queue: restock, retry: [1m, 1h] }   # instead of P.s.undo
      - name: dispatch
        advance: reply
        timeout: 5m
        on_timeout: close_connection
        text_headers: false
        on_crash: retry
        retired: false              # default; true: new runs skip this step
        fails_to:                   # optional; if the worker publishes a copy of its message there, the attempt fails
          - { exchange: "", routing_key: "dispatch.#", id: { json: task_id } }   # only exchange is required
        own_retries: { exchanges: [delays] }   # optional; where the worker's framework sends retries; or dead_letter
        routing_key: order.new      # optional; the routing key that the worker sees
        plain_results: false        # default; true: the result of an encrypted input may be stored unencrypted
        error_reply: { json: err }  # optional; which replies fail the attempt. Or { header: NAME }, or { type: NAME }
    # The next six keys work as in `queues`, for each step that does not set them itself.
    retry: [10s, 1m, 10m]           # default: none
    payload: change                 # default, but read with advance: ack
    on_crash: retry                 # default
    timeout: off                    # default
    on_timeout: close_channel       # default
    text_headers: false             # default
    advance: publish                # required here or on the steps. A step is done when its worker publishes to
                                    # bellhop.next; ack: when it acknowledges; reply: when it publishes to the reply_to
    undo: false                     # default; true: if a later step fails permanently, the worker of queue
                                    # P.s.undo undoes step s, and the run ends in queue P.failed
    declare: true                   # default: false; exchange, queues and bindings are declared with the
                                    # broker's credentials from this file
    dead_letter: true               # default; false: step queues without x-dead-letter arguments, as the AceMQ
                                    # Pipelines of Java, Go, Ruby and .NET declare them
    envelope: none                  # default; acemq: each hop gets a new x-acemq-id
    result: reply                   # default: discard; the last step's result goes to the first message's reply_to
    reply_address: queue            # default; exchange_and_key: a reply_to may also be exchange/key
    failure_reply: { json: err }    # optional; how the caller is told of a failure. Or { header: NAME }, or { type: NAME }
    track: true                     # default: false; what happens to each run is written to the stream
                                    # bellhop.runs, with the broker's credentials from this file

runs:
  keep: 7d                          # default; how long bellhop.runs keeps events, if bellhop declares it

traces:                             # without this section, no spans are sent
  endpoint: http://127.0.0.1:4318   # OTLP over HTTP; default: OTEL_EXPORTER_OTLP_ENDPOINT, else localhost's port 4318
  headers:                          # default: none; write a secret as "${file:/run/secrets/otlp}"
  sample: 1                         # default; the fraction of runs to trace, among those without a traceparent

# Rules for publishes. bellhop applies the first route that matches. Each key of `match` is optional, and a route without any
# matches every publish. A route's `claim_check` and `stamp` override single keys of the sections above.
routes:
  - name: orders                    # required; a publish to the exchange bellhop.route names it as its routing key
    match:
      exchange: orders
      routing_key: "order.#"        # topic wildcards: * matches one word, # matches zero or more
      headers: { region: eu }       # all of these must match
    slip:
      pipeline: fulfilment          # starts a run, and sends the message to its first step
      skip: []                      # default; the steps that this route leaves out
    claim_check: { threshold: 256KiB }
    headers: { x-tenant: acme }     # added unless the message has them
    stamp: { envelope: acemq }
    durability: spool               # default: confirm; spool: while the broker is down, publishes go to the local disk (`spool` below)
  - name: refunds
    match: { exchange: refunds }
    slip:
      itinerary:                    # instead of a pipeline; bellhop writes these stops into the message's headers
        - { exchange: orders-events, routing_key: refund.check, name: check }
        - { exchange: orders-events, routing_key: refund.pay }
  - name: audit
    match: { exchange: audit }
    to: { exchange: audit.v2, routing_key: all }   # sends the message there instead; each key is optional
    claim_check: { enabled: false }

# Rules for deliveries. bellhop applies the first entry that matches a queue. For a step's queue, the pipeline's keys override it.
queues:
  - match: "mail.*"                 # required; topic wildcards
    retry: [1s, 30s, 5m]            # default: none; a requeued message comes back after each delay in turn,
                                    # and then goes to the queue <queue>.dlq
    on_crash: retry                 # default; requeue: a worker's crash never counts as a failed attempt
    timeout: 5m                     # default: off; a consumer's oldest delivery fails after this time
    on_timeout: close_channel       # default; close_connection: for libraries that recover only connections
    text_headers: false             # default; true: consumers get every header as text
    plain_results: false            # default; true: the result of an encrypted input may be stored unencrypted
  - match: audit
    payload: none                   # default: change; read: the next step gets the payload that this one got;
                                    # none: the same, but the worker gets an empty body

kept_queues: classic                # default; quorum: the type of new .dlq, .parked and .failed queues

role:                               # optional: what this service does, for `topology` and `doctor`
  starts: [fulfilment]              # the pipelines whose runs it starts
  serves: [fulfilment.dispatch]     # the queues that it consumes
  reads_runs: false                 # default; true: it may read every service's runs and failure reasons

slip:
  # The exchanges to which an itinerary in a message's headers may send that message. Default: the exchanges of this file's
  # pipelines, and those in its routes' match, to and itinerary. To allow the default exchange, add "".
  allowed_exchanges: [orders-events, fulfilment]
  envelope: none                    # default; acemq: each hop of an itinerary gets a new x-acemq-id

consume:
  undeliverable: park               # default; reject: rejects without requeue, which loses the message if its queue has
                                    # no dead-letter exchange
  stores: [claims, archive]         # the stores from which payloads may be fetched; default: all
  hold_max: 10m                     # default; how long bellhop holds a delivery that cannot continue

# Where publishes wait while the broker is down: those of routes with `durability: spool`, and all those without confirms.
# Needs the broker's credentials in this file.
# Default: none.
spool:
  path: /var/lib/bellhop/spool      # default; each sidecar needs its own, on a disk that survives a restart of the host
  when: outage                      # default; always: confirm from this disk even while the broker is up
  max_bytes: 1GiB                   # default; the total size of the messages that wait or are set aside
  max_age: 7d                       # default; older messages are set aside instead of sent
  drain_rate: unlimited             # default; or messages a second, as in 500

# The HTTP API, on the same listeners as AMQP. Needs the broker's credentials in this file.
http:
  enabled: true                     # default: false
  publish: [orders, audit]          # the allowed exchanges, with topic wildcards; "" allows queues. Default: none.
                                    # Publishing to a route by its name is always allowed
  consume: ["fulfilment.#"]         # the allowed queues, with topic wildcards; default: none
  reply_to: [outcomes]              # the queues that may get a pipeline's answer; default: none
  confirm_timeout: 10s              # default; how long a request waits for the broker's confirm
  lease_max: 25m                    # default; how long a client may hold a message without settling it
  connections: 256                  # default

limits:                             # all with their defaults
  sessions: 256
  tcp_sessions: 224                 # seven eighths of sessions, and at least 128
  channels_per_session: 2047
  message_bytes: 4GiB
  inflight_bytes: 32MiB             # bodies in memory, all sessions together
  transfers_per_session: 16         # uploads and downloads at one time
  small_transfers_per_session: 64   # the same, for payloads of up to 256 KiB
  handshake_timeout: 10s
  drain_timeout: 20s                # from SIGTERM until the last connection is closed

# Where you monitor and control the running bellhop (docs/operations.md, "Admin endpoints").
admin:
  socket: /run/bellhop/admin.sock   # default: admin.sock beside the first Unix listener. Its mode is 0600, as it gives full control
  tcp: 127.0.0.1:9419               # optional; read-only: /metrics /healthz /readyz /status and the page at /
  watch: false                      # default; true: bellhop reads this file again when it changes

log:
  level: info                       # default; trace, debug, info, warn, error
  format: text                      # default; json

#include "daemon/cli/check.h"

#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <sstream>

#include "test/support/catch.h"

using bellhop::check;

namespace {

struct Checked {
  int code = -1;
  std::string out, err, file;
};

Checked checked(const std::string& yaml) {
  char name[] = "/tmp/bellhop-check-XXXXXX";
  const int fd = mkstemp(name);
  REQUIRE(fd >= 0);
  REQUIRE(write(fd, yaml.data(), yaml.size()) == static_cast<ssize_t>(yaml.size()));
  close(fd);
  std::ostringstream out, err;
  Checked result;
  result.code = check(name, {}, out, err);
  std::remove(name);
  result.out = out.str();
  result.err = err.str();
  result.file = name;
  return result;
}

}  // namespace

TEST_CASE("check prints an S3 store without its secrets", "[cli][s3]") {
  const Checked result = checked(R"(
broker: { url: amqp://localhost }
stores:
  one: { type: s3, endpoint: "https://s3.example:9000", region: eu-west-1, bucket: claims, prefix: orders/,
         access_key: hunter2, secret_key: hunter2, session_token: hunter2, sse: "aws:kms:key-1", probe: false }
  two: { type: s3, bucket: others, path_style: false, sse: AES256, timeout: 5s, retries: 0 }
claim_check: { store: one }
)");
  CHECK(result.code == 0);
  CHECK(result.out.find("hunter2") == std::string::npos);
  CHECK(result.out.find(
            "stores        one: s3 bucket 'claims' at https://s3.example:9000, region 'eu-west-1', prefix "
            "'orders/', "
            "path style, credentials of this file, encrypted with aws:kms key 'key-1', timeout 30s, 5 "
            "retries, not "
            "probed\n"
            "              two: s3 bucket 'others' at AWS, virtual host style, credentials of the "
            "environment or the "
            "shared credentials file, encrypted with AES256, timeout 5s, 0 retries, probed at start\n") !=
        std::string::npos);
}

TEST_CASE("check prints what a file means", "[cli]") {
  const Checked result = checked(R"(
service: orders-api
listen:
  - unix: /nowhere/x.sock
    group: app
    allow_uids: [1000, 1001]
  - { tcp: "127.0.0.1:5673", users: { app: hunter2, web: hunter2 } }
  - { tcp: "[::1]:5673", anonymous: true }
broker: { url: ["amqp://app:hunter2@one", "amqp://web:hunter2@two:5673/prod"], vhosts: [prod] }
stores:
  claims: { type: filesystem, path: /nowhere/claims, retention: 2w }
  scratch: { type: memory }
claim_check: { store: claims }
pipelines:
  fulfilment: { steps: [validate, reserve], advance: publish, declare: true }
routes:
  - name: orders
    match: { exchange: orders, routing_key: "order.#", headers: { region: eu } }
    slip: { pipeline: fulfilment }
    claim_check: { store: scratch, threshold: 0 }
    headers: { x-key: hunter2 }
    stamp: { envelope: acemq, message_id: keep, delivery_mode: keep }
  - name: stops
    match: { exchange: "" }
    slip: { itinerary: [{ exchange: e, routing_key: k, name: n }, { exchange: "", routing_key: q }] }
  - name: audit
    to: { routing_key: all }
    claim_check: { enabled: false, already_framed: pass }
  - name: late
    to: { exchange: late }
    claim_check: { inline_framing: always }
)");
  CHECK(result.err == "");
  CHECK(result.code == 0);
  CHECK(
      result.out ==
      R"(service       orders-api
listen        unix socket '/nowhere/x.sock', mode 0660, group 'app', for uids 1000, 1001
              tcp 127.0.0.1:5673, for users 'app', 'web'
              tcp [::1]:5673, for everybody who reaches it
broker        amqp://one:5672 as user 'app'
              amqp://two:5673/prod as user 'web', virtual host 'prod' for every client
              clients may open virtual hosts 'prod'
              heartbeat 30s, connect_timeout 8s
stores        claims: filesystem '/nowhere/claims', mode 0640, fsync, objects removed after 14d
              scratch: memory, gone when bellhop ends
route         'orders' matches exchange 'orders', routing key 'order.#', header 'region' = 'eu'
                starts a slip through pipeline 'fulfilment' (validate, reserve)
                every body goes to store 'scratch'; a body that only looks like a claim is escaped
                delivery mode as it is, message id as it is, acemq envelope
                adds these headers if they are absent: 'x-key'
route         'stops' matches the default exchange
                starts an itinerary: n: exchange 'e' key 'k'; the default exchange key 'q'
                bodies of 64.0 KiB and more go to store 'claims', smaller ones are sent unchanged; a body that only looks like a claim is escaped
                delivery mode persistent when unset, message id filled in when unset
route         'audit' matches every publish
                goes to the client's exchange, key 'all'
                no body is offloaded, each is sent unchanged; a body that already looks like a claim is passed on as it is
                delivery mode persistent when unset, message id filled in when unset
route         'late' matches every publish (an earlier route matches every publish, so this route is used only by publishes that name it)
                goes to exchange 'late', the client's key
                bodies of 64.0 KiB and more go to store 'claims', smaller ones get bellhop's frame prefix; a body that only looks like a claim is escaped
                delivery mode persistent when unset, message id filled in when unset
other         publishes that no route matches go where the client sends them
                bodies of 64.0 KiB and more go to store 'claims', smaller ones are sent unchanged; a body that only looks like a claim is escaped
                delivery mode persistent when unset, message id filled in when unset
pipeline      'fulfilment': validate, reserve; declared at the broker
                step      queue                advance  retries  then
                validate  fulfilment.validate  publish  none     fulfilment.validate.dlq
                reserve   fulfilment.reserve   publish  none     fulfilment.reserve.dlq
                at validate, reserve: without `retry`, a nack with requeue comes back at once, and can loop for ever
slip          an itinerary in a message's headers may name exchange 'fulfilment', exchange 'orders', exchange 'e', exchange 'late'; to let it name queues, add "" to slip.allowed_exchanges
queues        missing dead-letter, parked and failed queues are declared as classic queues
consume       a message that cannot be delivered is parked; a delivery waits up to 10m for an unavailable store
http          off: a client that speaks HTTP is answered with 501
limits        256 sessions, 224 of them over TCP; each has up to 2047 channels, and 16 uploads or fetches at a time (64 of small bodies)
              messages of up to 4.0 GiB, 32.0 MiB of bodies in memory
              handshake_timeout 10s, drain_timeout 20s
broker cost   up to 4 connections with one client connection, 2 more for each further one, 514 at limits.sessions
                2 are bellhop's own: login and declarations, queue counts
              up to 6 queues for the steps and queues that this file names, and 1 for each other queue that parks
admin         unix socket '/nowhere/admin.sock', mode 0600, for all commands
              this file is read again at `bellhop reload` or SIGHUP
log           info, text
notes         the listener on port 5673 has `anonymous: true`, so any local process gets bellhop's login at the broker, with any password or none
                unless only your service runs on this host or in this pod, replace that key with `users`
warnings      )" +
          result.file +
          R"(:29:5: routes[3]: route 'late' never matches, because the first match wins: move it above 'audit', or remove it unless it is used by name
              the itinerary of route 'stops' goes on to the default exchange, which slip.allowed_exchanges does not have: hops to it are refused; add "" to slip.allowed_exchanges
              store 'claims': '/nowhere/claims' is not there: mount or create it before bellhop starts (bellhop does not, because a missing folder is mostly a missing mount)
              socket '/nowhere/x.sock': its folder '/nowhere' is not there: create it before bellhop starts, writable for bellhop's user
)");
  CHECK(result.out.find("hunter2") == std::string::npos);
}

TEST_CASE("check says that without a store nothing is offloaded, and whose credentials are used", "[cli]") {
  const Checked result = checked("broker: { url: amqp://localhost }\nlisten: [{ tcp: \"localhost:1\" }]\n");
  CHECK(result.code == 0);
  CHECK(result.out.find("listen        tcp localhost:1, for anyone with a login at the broker\n") !=
        std::string::npos);
  CHECK(result.out.find("broker        amqp://localhost:5672 with each client's own credentials\n") !=
        std::string::npos);
  CHECK(result.out.find("stores        none\n") != std::string::npos);
  CHECK(result.out.find("no body is offloaded (there is no store), each is sent unchanged") !=
        std::string::npos);
  CHECK(result.out.find("slip          an itinerary in a message's headers may not name any exchange; ") !=
        std::string::npos);
}

TEST_CASE("check says when a pipeline cannot be declared", "[cli]") {
  const Checked result = checked(
      "broker: { url: amqp://localhost }\npipelines: { p: { steps: [a], declare: true }, q: { steps: [b] } "
      "}\n");
  CHECK(result.out.find("'p': a; not declared, because the file has no credentials for the broker\n") !=
        std::string::npos);
  CHECK(result.out.find("'q': b; not declared\n") != std::string::npos);
}

TEST_CASE("check prints every error and nothing else", "[cli]") {
  const Checked result =
      checked("broker: { url: \"amqpx://app:hunter2@x\" }\nlog: { level: loud }\nadnim: {}\n");
  CHECK(result.code == 2);
  CHECK(result.out == "");
  CHECK(
      result.err ==
      result.file +
          ":1:16: broker.url: does not begin with amqp://, or amqps:// for TLS, allowed: "
          "amqp://[user:password@]host[:port][/vhost], "
          "amqps://... likewise, amqp+unix://[user:password@]/path[?vhost=vhost]\n" +
          result.file + ":2:15: log.level: 'loud' is not known, allowed: trace, debug, info, warn, error\n" +
          result.file +
          ":3:1: adnim: unknown key, allowed: include, service, listen, broker, stores, claim_check, stamp, "
          "pipelines, runs, traces, routes, queues, kept_queues, role, "
          "slip, consume, spool, http, limits, admin, log\n");
}

TEST_CASE("check of a file that is not there", "[cli]") {
  std::ostringstream out, err;
  CHECK(check("/nowhere/x.yaml", {}, out, err) == 2);
  CHECK(err.str() ==
        "/nowhere/x.yaml: cannot be read: No such file or directory; create or mount it first\n");
}

TEST_CASE("check says what happens at each step and in each queue with a rule", "[cli]") {
  const Checked result = checked(R"(
broker: { url: amqp://localhost }
pipelines: { p: { retry: [1s, 1m], steps: [{ name: a, payload: none, undo: true }, b], advance: publish } }
queues: [{ match: "m.*", payload: read }, { match: quiet }]
)");
  for (const char* line : {"  step    queue     advance  payload  retries  then\n",
                           "  a       p.a       publish  none     1s, 1m   p.a.dlq\n",
                           "  b       p.b       publish  change   1s, 1m   undo a, then p.failed\n",
                           "  a.undo  p.a.undo  publish  none     1s, 1m   p.a.undo.dlq\n",
                           "queues        'm.*': the worker reads the payload, and the next step gets it "
                           "unchanged; no retries\n",
                           "'quiet': gets no retries or other settings, even if a later entry matches it\n"})
    CHECK(result.out.find(line) != std::string::npos);
}

TEST_CASE("check says what becomes of crashes, hangs, retired steps and kept queues", "[cli]") {
  const Checked result = checked(R"(
broker: { url: amqp://localhost }
kept_queues: quorum
pipelines: { p: { steps: [{ name: a, retry: [1s], on_crash: requeue }, { name: old, retired: true }, b], advance: publish } }
queues: [{ match: slow, timeout: 5m }]
)");
  for (const char* line : {"'p': a, b; not declared\n", "  retired, so only older runs go there: old\n",
                           "  a: a worker's crash requeues the message, and costs no attempt\n",
                           "no retries; a delivery times out after 5m\n", "declared as quorum queues\n"}) {
    INFO(line);
    CHECK(result.out.find(line) != std::string::npos);
  }
}

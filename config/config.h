// One bellhop's whole configuration as plain values. The loader (config/load.h) fills in every default and
// applies every rule, so that nothing behind it has to ask again. Immutable once loaded; shared as
// shared_ptr<const Config>.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "proto/claim_frame.h"

namespace bellhop::config {

struct UnixListen {
  std::string path = "/run/bellhop/bellhop.sock";
  uint32_t mode = 0660;
  std::string group;                             // empty: unchanged
  std::vector<uint32_t> allow_uids, allow_gids;  // both empty: everybody whom the mode lets in
  bool operator==(const UnixListen&) const = default;
};
struct TcpListen {
  std::string host;
  uint16_t port = 0;
  std::map<std::string, std::string> users;
  bool anonymous = false;
  bool operator==(const TcpListen&) const = default;
};
using Listen = std::variant<UnixListen, TcpListen>;

enum class Transport : uint8_t { tcp, tls, unix_socket };
struct BrokerUrl {
  Transport transport = Transport::tcp;
  std::string host;
  uint16_t port = 5672;
  std::string socket_path;           // unix_socket: instead of host and port
  std::string username, password;    // empty: not in the URL
  std::optional<std::string> vhost;  // set when the URL names one: that is what every client gets
  std::string shown;                 // for logs, without the password
  bool operator==(const BrokerUrl&) const = default;
};
// A PEM file that was read and found good when the configuration was loaded. Empty: there is none.
struct PemFile {
  std::string path, text;
  bool operator==(const PemFile&) const = default;
};
// How the connections of amqps:// URLs are made.
struct Tls {
  PemFile ca;         // none: the system's
  PemFile cert, key;  // bellhop's own; both or none
  bool verify = true;
  std::string server_name;  // empty: the URL's host
  bool operator==(const Tls&) const = default;
};
struct Broker {
  std::vector<BrokerUrl> urls;
  Tls tls;
  std::string username, password;   // both empty: each client's own credentials are passed on
  std::vector<std::string> vhosts;  // empty: any
  std::map<std::string, std::string> vhost_map;
  uint32_t heartbeat_ms = 30000;
  bool is_heartbeat_written = false;
  uint32_t connect_timeout_ms = 8000;
  // The broker has what `bellhop topology` prints. Every pipeline then has `declare` set, and nothing is
  // sent.
  bool is_topology_external = false;
  // The interval for a client of a broker whose own is `brokers_ms`. 0 means none.
  uint64_t client_heartbeat_ms(uint64_t brokers_ms) const {
    if (is_heartbeat_written) return heartbeat_ms;
    return brokers_ms == 0 ? 0 : std::max<uint64_t>(brokers_ms, heartbeat_ms);
  }
  // Either all URLs have a user and password, or none has.
  bool has_credentials() const {
    return !username.empty() || (!urls.empty() && !urls.front().username.empty());
  }
  bool uses_tls() const {
    return std::any_of(urls.begin(), urls.end(),
                       [](const BrokerUrl& url) { return url.transport == Transport::tls; });
  }
  // Without credentials a client certificate is bellhop's login (SASL EXTERNAL) at a broker that offers it.
  bool has_certificate_login() const { return !has_credentials() && !tls.cert.text.empty(); }
  bool can_log_in() const { return has_credentials() || has_certificate_login(); }
  bool has_certificate_login(const BrokerUrl& url) const {
    return url.transport == Transport::tls && has_certificate_login();
  }
  // Whom bellhop logs in as at `url`. Precondition: has_credentials().
  const std::string& username_for(const BrokerUrl& url) const {
    return url.username.empty() ? username : url.username;
  }
  const std::string& password_for(const BrokerUrl& url) const {
    return url.username.empty() ? password : url.password;
  }
  bool operator==(const Broker&) const = default;
};

struct FilesystemStore {
  std::string path;
  uint32_t mode = 0640;
  std::string group;
  bool fsync = true;
  bool marker_required = true;
  std::optional<uint64_t> retention_ms;  // unset: nothing is removed for its age
  bool makes_marker = true;
  // The service that the record of its retention names, also for `never`. Empty: it leaves no record.
  std::string recorded_service = {};
  uint32_t timeout_ms = 0;           // 0: none
  bool distrusts_root_disk = false;  // `marker: auto`
  bool operator==(const FilesystemStore&) const = default;
};
struct MemoryStore {
  bool operator==(const MemoryStore&) const = default;
};
// What the stores of all clouds have.
struct ObjectStore {
  std::string
      endpoint;  // http:// or https://, host, perhaps a port; empty: the environment's, else the cloud's
  std::string prefix;  // in front of each key; of characters that need no escaping in a URL
  uint32_t timeout_ms = 30000;
  uint32_t retries = 5;
  bool has_own_retries = false;  // the file sets `retries`, which then limits every request
  bool probe = true;
  std::optional<uint64_t> retention_ms;  // unset: the configuration does not say how long payloads stay
  bool operator==(const ObjectStore&) const = default;
};
struct S3Store : ObjectStore {
  std::string region;  // empty: what the environment or the shared files say, else us-east-1
  std::string bucket;
  bool path_style = true;
  // Empty: the environment's, then the shared credentials file's.
  std::string access_key, secret_key, session_token;
  std::string sse;         // the value of x-amz-server-side-encryption; empty: none is asked for
  std::string kms_key_id;  // empty: the bucket's own
  bool operator==(const S3Store&) const = default;
};
struct GcsStore : ObjectStore {
  std::string bucket;
  std::string credentials_file;  // empty: the environment's, else the metadata server gives the tokens
  bool operator==(const GcsStore&) const = default;
};
// X25519 keys in age's sense. Without recipients nothing is encrypted.
struct Encryption {
  using Key = std::array<uint8_t, 32>;
  std::vector<Key> recipients;
  std::vector<Key> identities;  // secret
  bool operator==(const Encryption&) const = default;
};
enum class AzureIdentity : uint8_t { none, workload, managed };
// At most one of key, sas and identity is set. A connection string is kept as what it says.
struct AzureAccount {
  std::string name;
  std::string key;  // its bytes, not base64
  std::string sas;  // a URL's query, without the '?'
  AzureIdentity identity = AzureIdentity::none;
  std::string client_id;  // of the identity; empty: the environment's
  bool has_credentials() const { return !key.empty() || !sas.empty() || identity != AzureIdentity::none; }
  bool operator==(const AzureAccount&) const = default;
};
// Its endpoint may have a path, and is empty only while the account has no credentials.
struct AzureStore : ObjectStore {
  AzureAccount account;
  std::string container;
  bool operator==(const AzureStore&) const = default;
};
struct Store {
  std::string name;
  std::variant<FilesystemStore, MemoryStore, S3Store, GcsStore, AzureStore> kind;
  proto::KeyRule keys = proto::KeyRule::issued;
  bool compress = false;
  Encryption encrypt = {};
  // Nothing: it keeps its objects, as far as the configuration says.
  std::optional<uint64_t> retention_ms() const {
    return std::visit(
        [](const auto& each) -> std::optional<uint64_t> {
          if constexpr (requires { each.retention_ms; })
            return each.retention_ms;
          else
            return std::nullopt;
        },
        kind);
  }
  // "bucket/prefix"; empty for other kinds. Without the endpoint, because one service has many addresses.
  std::string bucket_path() const {
    return std::visit(
        [](const auto& each) -> std::string {
          if constexpr (requires { each.bucket; }) return each.bucket + "/" + each.prefix;
          if constexpr (requires { each.container; }) return each.container + "/" + each.prefix;
          return "";
        },
        kind);
  }
  bool operator==(const Store&) const = default;
};

struct ClaimCheck {
  bool enabled = true;
  std::string store;  // empty: nothing is offloaded
  uint64_t threshold_bytes = 65536;
  bool inline_always = false;
  bool pass_already_framed = false;
  bool replies = false;                // direct replies are offloaded too
  uint64_t inline_fallback_bytes = 0;  // 0: off; see inline_fallback.h
  bool is_fallback_written = false;
  bool offloads() const { return enabled && !store.empty(); }
  bool operator==(const ClaimCheck&) const = default;
};

enum class DeliveryMode : uint8_t { keep = 0, transient = 1, persistent = 2 };
struct Stamp {
  DeliveryMode delivery_mode = DeliveryMode::persistent;  // for messages that set none
  bool fill_message_id = true;
  bool envelope = false;
  bool operator==(const Stamp&) const = default;
};

// What a worker does with a payload: it makes a new one, only reads it, or does not need it.
enum class PayloadMode : uint8_t { change, read, none };

// What completes a step: the worker's publish to bellhop.next, its acknowledgement, or its reply.
enum class Advance : uint8_t { publish, ack, reply };

// What becomes of a delivery that ends its worker twice: a counted attempt, or the broker's plain requeue.
enum class OnCrash : uint8_t { retry, requeue };

// What bellhop closes when a delivery times out.
enum class OnTimeout : uint8_t { close_channel, close_connection };

// The type of the dead-letter, parked and failed queues that bellhop declares.
enum class KeptQueues : uint8_t { classic, quorum };

// Where a worker's framework sends the copy of a message that has failed.
struct FailsTo {
  std::string exchange;  // may end in *
  std::optional<std::string> routing_key;
  std::vector<std::string> routing_key_words;  // as topic_matches takes them
  std::string id_member;                       // of a JSON body; empty: none
  bool operator==(const FailsTo&) const = default;
};

// How a `reply` step's server reports an error: by a JSON member, a header or a type of this name.
struct ErrorReply {
  enum class Kind : uint8_t { none, json, header, type } kind = Kind::none;
  std::string name;
  bool operator==(const ErrorReply&) const = default;
};

// What a step says of its worker's framework.
struct Habits {
  std::vector<FailsTo> fails_to;
  std::vector<std::string> retry_exchanges;  // own_retries.exchanges
  bool retries_by_dead_letter = false;       // own_retries: dead_letter
  std::optional<std::string> routing_key;
  ErrorReply error_reply;
  bool operator==(const Habits&) const = default;
};

// What the file says about the deliveries of a queue. config/queue_plan.h works out what applies.
struct QueueOptions {
  std::optional<std::vector<uint32_t>> retry_ms;  // the delay before each further attempt; empty: turned off
  std::optional<PayloadMode> payload;
  std::optional<OnCrash> on_crash = {};
  std::optional<uint32_t> timeout_ms = {};  // 0: turned off
  std::optional<Advance> advance = {};      // never of an entry of `queues`
  Habits habits = {};                       // only of a step
  std::optional<OnTimeout> on_timeout = {};
  std::optional<bool> text_headers = {};
  std::optional<bool> plain_results = {};
  bool has_any() const {
    return retry_ms || payload || on_crash || timeout_ms || advance || habits != Habits{} || on_timeout ||
           text_headers || plain_results;
  }
  bool operator==(const QueueOptions&) const = default;
};
// An entry of `queues`.
struct QueueRule {
  std::string match;
  std::vector<std::string> match_words;  // as topic_matches takes them
  QueueOptions options;
  bool operator==(const QueueRule&) const = default;
};

inline constexpr std::string_view undo_suffix = ".undo";   // step s is undone by the step s.undo
inline constexpr std::string_view failed_step = "failed";  // where an undo ends

struct Pipeline {
  std::string name;
  std::vector<std::string> steps;
  bool declare = false;
  bool dead_letter = true;  // the step queues are declared with x-dead-letter arguments
  // One for each step, with the pipeline's own for what the step leaves out. Empty: neither the pipeline nor
  // a step has any of these options, or `undo`.
  std::vector<QueueOptions> step_options = {};
  std::vector<std::string> undo_steps = {};     // s.undo for each step s with `undo: true`
  bool track = false;                           // its runs write events to the stream bellhop.runs
  std::vector<std::string> retired_steps = {};  // those of `steps` that are left out of new slips
  std::map<std::string, std::string, std::less<>> existing_queues = {};  // `queue`, `undo_queue`; by step
  bool envelope = false;                                                 // each hop gets a new x-acemq-id
  bool answers = false;                                                  // result: reply
  ErrorReply failure_reply = {};     // the form of the notice of a final failure
  bool replies_by_exchange = false;  // reply_address: exchange_and_key

  // The step's `queue`, else P.step, whether or not the pipeline has that step.
  std::string queue_of(std::string_view step) const {
    const auto found = existing_queues.find(step);
    return found != existing_queues.end() ? found->second : name + "." + std::string(step);
  }
  // The step whose key `queue` names it. Null: there is none.
  const std::string* step_on_existing_queue(std::string_view queue) const {
    for (const auto& [step, its_queue] : existing_queues) {
      if (its_queue == queue) return &step;
    }
    return nullptr;
  }
  bool is_retired(std::string_view step) const { return std::ranges::contains(retired_steps, step); }
  // The steps of a new slip. Never empty.
  std::vector<std::string> active_steps(const std::vector<std::string>& skipped = {}) const {
    std::vector<std::string> active = steps;
    std::erase_if(active, [&](const std::string& step) {
      return is_retired(step) || std::ranges::contains(skipped, step);
    });
    return active;
  }
  bool has_undo() const { return !undo_steps.empty(); }
  // One of `steps` or `undo_steps`; null when it is neither.
  const std::string* find_step(std::string_view step) const {
    for (const auto* list : {&steps, &undo_steps}) {
      if (const auto found = std::find(list->begin(), list->end(), step); found != list->end())
        return &*found;
    }
    return nullptr;
  }
  // Null: the step has no `undo: true`.
  const std::string* undo_step_of(const std::string& step) const {
    return has_undo() ? find_step(step + std::string(undo_suffix)) : nullptr;
  }
  // Whether a slip may lead there: to a step, an undo step, or the end of an undo.
  bool has_stop(std::string_view step) const {
    return find_step(step) != nullptr || (has_undo() && step == failed_step);
  }
  bool operator==(const Pipeline&) const = default;
};

// When a publish is confirmed: when the broker has it; or, while there is no broker, when it is on this
// host's disk.
enum class Durability : uint8_t { confirm, spool };

struct ItineraryStop {
  std::string exchange, routing_key, name;
  bool operator==(const ItineraryStop&) const = default;
};
struct Route {
  std::string name;
  std::optional<std::string> match_exchange, match_routing_key;  // the key with topic wildcards
  std::map<std::string, std::string> match_headers;
  std::optional<std::string> to_exchange, to_routing_key;
  std::string slip_pipeline;                  // empty: none
  std::vector<ItineraryStop> slip_itinerary;  // empty: none
  ClaimCheck claim_check;                     // with the file's own claim_check for what the route leaves out
  std::vector<std::pair<std::string, std::string>> headers;
  Stamp stamp;  // likewise
  Durability durability = Durability::confirm;
  std::vector<std::string> slip_skip = {};  // steps of slip_pipeline
  // For output: match_headers with each ${...} as it is written, since it may stand for a secret.
  std::map<std::string, std::string> shown_headers = {};
  bool operator==(const Route&) const = default;
};

// Where publishes wait on this host's disk while there is no broker.
struct Spool {
  std::string path;                                  // a directory of this bellhop's own
  uint64_t max_bytes = uint64_t{1} << 30;            // of messages that wait or are set aside
  uint64_t max_age_ms = uint64_t{7} * 24 * 3600000;  // older ones are set aside
  uint32_t drain_rate = 0;                           // messages a second; 0: unlimited
  bool is_always = false;  // `when: always`: it takes its routes' publishes also while the broker is up
  bool operator==(const Spool&) const = default;
};

// HTTP/1.1 on the listeners, beside AMQP.
struct Http {
  bool enabled = false;
  std::vector<std::string> publish, consume;  // exchanges and queues that may be named, with topic wildcards
  std::vector<std::string> reply_to;          // queues that may get a pipeline's answer, likewise
  uint32_t confirm_timeout_ms = 10000;
  uint32_t lease_max_ms = 25 * 60000;
  uint32_t connections = 256;
  bool operator==(const Http&) const = default;
};

struct Limits {
  uint32_t sessions = 256;
  uint32_t tcp_sessions = 128;
  uint16_t channels_per_session = 2047;
  uint64_t message_bytes = uint64_t{4} << 30;
  uint64_t inflight_bytes = uint64_t{32} << 20;
  uint32_t transfers_per_session = 16;
  uint32_t small_transfers_per_session = 64;
  uint32_t handshake_timeout_ms = 10000;
  uint32_t drain_timeout_ms = 20000;
  bool operator==(const Limits&) const = default;
};

struct AdminTcp {
  std::string host;
  uint16_t port = 0;
  bool operator==(const AdminTcp&) const = default;
};
// Where bellhop is watched and told what to do.
struct Admin {
  std::string socket;             // empty: there is none
  bool is_default_socket = true;  // the file does not name it: without it bellhop serves all the same
  std::optional<AdminTcp> tcp;    // for looking only
  bool watch = false;
  bool operator==(const Admin&) const = default;
};

// Where the spans of tracked runs go, with what the OTEL_ variables add.
struct Traces {
  std::string url;                              // of the request; it has no user, password or query
  std::map<std::string, std::string> headers;   // names in lower case; the values are secret
  std::map<std::string, std::string> resource;  // always with service.name
  std::string ca_file;                          // empty: the system's
  double sample = 1;                            // the share of runs without a traceparent
  bool follows_parent = true;                   // false: `sample` applies to all runs
  bool operator==(const Traces&) const = default;
};

// What this service does at the broker. It decides permissions, never what happens to a message.
struct Role {
  std::vector<std::string> starts, serves;  // pipelines; queues
  bool reads_runs = false;                  // the stream of run events, with those of all other services
  bool operator==(const Role&) const = default;
};

enum class LogLevel { trace, debug, info, warn, error };

struct Config {
  std::string service;  // the host's name when the file has none
  std::vector<Listen> listen;
  Broker broker;
  std::vector<Store> stores;
  ClaimCheck claim_check;
  std::string failed_store;  // claim_check.failed_store; empty: none
  Stamp stamp;
  std::vector<Pipeline> pipelines;
  uint64_t runs_keep_ms = uint64_t{7} * 24 * 3600000;  // whole seconds
  std::optional<Traces> traces;
  std::vector<Route> routes;
  std::vector<QueueRule> queues;
  KeptQueues kept_queues = KeptQueues::classic;
  std::vector<std::string> slip_allowed_exchanges;  // with the default already worked out
  bool slip_envelope = false;                       // each hop of an itinerary gets a new x-acemq-id
  bool undeliverable_reject = false;
  std::vector<std::string> consume_stores;  // which stores a delivery may be fetched from; empty: all
  uint32_t hold_max_ms = 600000;
  std::optional<Spool> spool;
  Http http;
  Limits limits;
  Admin admin;
  LogLevel log_level = LogLevel::info;
  bool log_json = false;
  std::optional<Role> role;
  bool always_spools() const { return spool && spool->is_always; }
  bool has_spooling_route() const {
    return std::ranges::contains(routes, Durability::spool, &Route::durability);
  }
  bool tracks_runs() const {
    return std::any_of(pipelines.begin(), pipelines.end(), [](const Pipeline& each) { return each.track; });
  }
  bool operator==(const Config&) const = default;
};

}  // namespace bellhop::config

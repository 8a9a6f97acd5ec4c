#include "config/key_guide.h"

#include <algorithm>
#include <utility>

#include "config/key_paths.h"

namespace bellhop::config {

namespace {

struct KeyExample {
  std::string_view path, yaml, remark = {};
};

constexpr KeyExample key_examples[] = {
    {"include", "include: [shared/pipelines.yaml]"},
    {"service", "service: orders-api"},
    {"listen", "listen: [{ unix: /run/bellhop/bellhop.sock }]"},
    {"listen[]", "- unix: /run/bellhop/bellhop.sock"},
    {"listen[].unix", "unix: /run/bellhop/bellhop.sock"},
    {"listen[].tcp", R"(tcp: "127.0.0.1:5673")"},
    {"listen[].allow_uids", "allow_uids: [1000]"},
    {"listen[].allow_gids", "allow_gids: [1000]"},
    {"listen[].users", "users: { app: secret }"},
    {"broker", R"(broker: { url: "amqp://rabbitmq.internal" })"},
    {"broker.url", "url: amqp://rabbitmq.internal"},
    {"broker.vhosts", "vhosts: [prod]"},
    {"broker.vhost_map", R"(vhost_map: { "/": prod })"},
    {"broker.tls", "tls: { ca: /etc/bellhop/ca.pem }", "An amqps:// URL is enough to turn TLS on"},
    {"stores", "stores: { claims: { type: filesystem, path: /mnt/claims } }"},
    {"stores.NAME", "claims: { type: filesystem, path: /mnt/claims }"},
    {"stores.NAME.path", "path: /mnt/claims"},
    {"stores.NAME.encrypt", "encrypt: { recipients: [age1...] }",
     "`bellhop keygen FILE` makes a key pair and prints that recipient. To turn encryption off, remove the "
     "key"},
    {"stores.NAME.encrypt.recipients", "recipients: [age1...]",
     R"(To read the keys from a file, write ["${file:PATH}"])"},
    {"stores.NAME.encrypt.identities", R"(identities: ["${file:/run/secrets/age-key}"])"},
    {"claim_check", "claim_check: { threshold: 256KiB }"},
    {"stamp", "stamp: { envelope: acemq }"},
    {"pipelines", "pipelines: { orders: { advance: ack, steps: [check, ship] } }"},
    {"pipelines.NAME", "orders: { advance: ack, steps: [check, ship] }"},
    {"pipelines.NAME.steps", "steps: [check, ship]"},
    {"pipelines.NAME.steps[]", "- { name: check, advance: ack }"},
    {"pipelines.NAME.steps[].fails_to[]", "- { exchange: errors }"},
    {"pipelines.NAME.steps[].fails_to[].id", "id: { json: task_id }"},
    {"pipelines.NAME.steps[].own_retries", "own_retries: { exchanges: [delays] }"},
    {"pipelines.NAME.steps[].own_retries.exchanges", "exchanges: [delays]"},
    {"pipelines.NAME.steps[].error_reply", "error_reply: { json: err }"},
    {"pipelines.NAME.failure_reply", "failure_reply: { json: err }"},
    {"runs", "runs: { keep: 7d }"},
    {"traces", R"(traces: { endpoint: "http://127.0.0.1:4318" })"},
    {"traces.headers", "headers: { x-tenant: acme }"},
    {"routes", "routes: [{ name: orders, match: { exchange: orders } }]"},
    {"routes[]", "- { name: orders, match: { exchange: orders } }"},
    {"routes[].match", "match: { exchange: orders }"},
    {"routes[].match.headers", "headers: { region: eu }"},
    {"routes[].to", "to: { exchange: orders.v2 }"},
    {"routes[].slip", "slip: { pipeline: orders }"},
    {"routes[].slip.skip", "skip: [check]"},
    {"routes[].slip.itinerary[]", "- { exchange: orders, routing_key: check }"},
    {"routes[].claim_check", "claim_check: { threshold: 256KiB }"},
    {"routes[].headers", "headers: { x-tenant: acme }"},
    {"routes[].stamp", "stamp: { envelope: acemq }"},
    {"queues", "queues: [{ match: mail, retry: [1s, 30s] }]"},
    {"queues[]", "- { match: mail, retry: [1s, 30s] }"},
    {"queues[].match", R"(match: "mail.*")"},
    {"role", "role: { starts: [orders] }"},
    {"role.starts", "starts: [orders]"},
    {"role.serves", "serves: [orders.check]"},
    {"slip", "slip: { allowed_exchanges: [orders] }"},
    {"slip.allowed_exchanges", "allowed_exchanges: [orders]"},
    {"consume", "consume: { hold_max: 10m }"},
    {"consume.stores", "stores: [claims]"},
    {"spool", "spool: { path: /var/lib/bellhop/spool }"},
    {"http", "http: { enabled: true, publish: [orders] }"},
    {"http.publish", "publish: [orders]"},
    {"http.consume", "consume: [mail]"},
    {"http.reply_to", "reply_to: [outcomes]"},
    {"limits", "limits: { sessions: 512 }"},
    {"admin", R"(admin: { tcp: "127.0.0.1:9419" })"},
    {"log", "log: { level: debug }"},
    // The cases of `check --tests`.
    {"[]", "- { publish: { exchange: orders }, expect: { route: orders } }"},
    {"[].publish", "publish: { exchange: orders }"},
    {"[].publish.headers", "headers: { region: eu }"},
    {"[].expect", "expect: { route: orders }"},
    {"[].expect.steps", "steps: [check, ship]"},
    {"[].expect.retry", "retry: [1s, 30s]"}};

bool holds_named_sections(std::string_view path) {
  return path == "stores" || path == "pipelines";
}

// The path in the form of key_paths: `stores.NAME.encrypt`, `routes[].match`.
std::string general_path(std::string_view path) {
  std::string bare;
  for (const char c : path) {
    if (!bare.ends_with('[') || c == ']') bare += c;
  }
  const size_t dot = bare.find('.');
  if (dot == std::string::npos || !holds_named_sections(bare.substr(0, dot))) return bare;
  // A name may have dots, so it ends where the longest known path begins.
  const std::string section = bare.substr(0, dot) + ".NAME", item = bare.ends_with("[]") ? "[]" : "";
  const std::string_view named = std::string_view(bare).substr(dot + 1, bare.size() - dot - 1 - item.size());
  std::string_view longest;
  for (const std::string_view known : key_paths) {
    if (!known.starts_with(section)) continue;
    const std::string_view rest = known.substr(section.size());
    if (named.ends_with(rest) && rest.size() > longest.size()) longest = rest;
  }
  return section + std::string(longest) + item;
}

bool section_takes(const std::string& general, const std::string& key) {
  return std::ranges::contains(key_paths, general + "." + key);
}

// Precondition: holds_named_sections(path).
bool is_named_section(std::string_view path, const YamlNode& node) {
  const std::string general = std::string(path) + ".NAME";
  return std::ranges::any_of(node.entries,
                             [&general](const YamlEntry& each) { return section_takes(general, each.key); });
}

}  // namespace

std::string example_of(std::string_view path) {
  const std::string general = general_path(path);
  for (const KeyExample& example : key_examples) {
    if (example.path == general)
      return ", as in `" + std::string(example.yaml) + (example.remark.empty() ? "`" : "`. ") +
             std::string(example.remark);
  }
  return "";
}

bool is_stray_entry(std::string_view path, const YamlEntry& entry) {
  return holds_named_sections(path) && !is_named_section(path, entry.value);
}

// Only the last entry of each level borders on `entry`. The outermost section that fits is the likeliest.
std::string deeper_section_for(const YamlEntry& entry, const YamlEntry& above, std::string above_path) {
  const Place& place = entry.place;
  if (above.place.file != place.file || above.place.line >= place.line || above.place.column != place.column)
    return "";  // in braces, or merged from an anchor
  const auto is_here = [&place](const auto& each) { return each.place.file == place.file; };
  std::string path = std::move(above_path);
  for (const YamlNode* node = &above.value; node->kind != YamlNode::Kind::scalar;) {
    // What included files add comes after the file's own.
    if (const auto items = static_cast<size_t>(std::ranges::count_if(node->items, is_here)); items != 0) {
      path += "[" + std::to_string(items - 1) + "]";
      node = &node->items[items - 1];
      continue;
    }
    const bool fits = holds_named_sections(path) ? is_named_section(path, entry.value)
                                                 : section_takes(general_path(path), entry.key);
    if (fits && !std::ranges::contains(node->entries, entry.key, &YamlEntry::key)) return path;
    const auto entries = static_cast<size_t>(std::ranges::count_if(node->entries, is_here));
    if (entries == 0) break;
    path += "." + shown_key(node->entries[entries - 1].key);
    node = &node->entries[entries - 1].value;
  }
  return "";
}

}  // namespace bellhop::config

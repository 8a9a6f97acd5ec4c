// http: which exchanges and queues programs may name that speak HTTP.
#include "config/load_sections.h"
#include "config/names.h"

namespace bellhop::config {

namespace {

// Names with topic wildcards. "" is the default exchange.
std::vector<std::string> read_patterns(const Value& value, const std::string& of) {
  std::vector<std::string> out;
  const auto items = value.sequence(of);
  if (!items) return out;
  for (const Value& item : *items) {
    auto pattern = item.text();
    if (!pattern || !check_short_string(item, *pattern)) continue;
    warn_of_wildcard(item, *pattern);
    out.push_back(std::move(*pattern));
  }
  return out;
}

}  // namespace

void load_http(Section& root, Config& config) {
  const auto value = root.find("http");
  if (!value) return;
  Section section(*value);
  if (!section.ok()) return;
  Http& http = config.http;
  section.read("enabled", http.enabled);
  for (const char* key : {"publish", "consume"}) section.allow_empty(key);
  if (const auto publish = section.find("publish")) http.publish = read_patterns(*publish, "exchanges");
  if (const auto consume = section.find("consume")) http.consume = read_patterns(*consume, "queues");
  section.read_time_ms("confirm_timeout", http.confirm_timeout_ms, 1);
  section.read_time_ms("lease_max", http.lease_max_ms, 1000);
  section.read_integer("connections", http.connections, 1, 65535);
  section.finish();
  if (http.enabled && !config.broker.has_credentials())
    value->error(
        "needs the broker's credentials in this file, since HTTP requests do not bring their own, allowed: "
        "broker.username and broker.password, or user:password in broker.url; or enabled: false");
}

}  // namespace bellhop::config

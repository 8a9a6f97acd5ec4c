#include "daemon/cli/fleet/listing.h"

#include <nlohmann/json.hpp>

#include "config/queue_names.h"
#include "daemon/base/json_output.h"
#include "daemon/base/text_table.h"
#include "daemon/topology/topology.h"
#include "proto/text.h"

namespace bellhop {

namespace {

using Json = nlohmann::ordered_json;

// Each of these adds its part to `json`, and returns it as text.
std::string list_sidecars(const VhostView& view, Json& json) {
  std::map<SidecarInfo, size_t> counts;
  for (const auto& [name, connection] : view.connections) {
    if (connection.sidecar) ++counts[*connection.sidecar];
  }
  std::vector<TableRow> rows{{"service", "version", "connections", "stores"}};
  for (const auto& [sidecar, count] : counts) {
    Json stores = Json::array();
    std::vector<std::string> shown;
    for (const auto& [name, id, endpoint, recipients] : sidecar.stores) {
      stores.push_back({{"name", name}, {"id", id}, {"endpoint", endpoint}, {"recipients", recipients}});
      shown.push_back(printable(name + " (" + (id.empty() ? "no id" : id) + ")"));
    }
    if (sidecar.is_partial) shown.emplace_back("others that did not fit");
    json.push_back({{"service", sidecar.service},
                    {"version", sidecar.version},
                    {"connections", count},
                    {"stores", stores},
                    {"partial", sidecar.is_partial}});
    rows.push_back({printable(sidecar.service), printable(sidecar.version), std::to_string(count),
                    shown.empty() ? "none" : joined(shown, ", ")});
  }
  return counts.empty() ? "  the broker lists no sidecar\n" : text_table(rows, Columns::Align::left);
}

std::string list_direct_consumers(const VhostView& view, Json& json) {
  std::vector<TableRow> rows{{"queue", "consumers", "without a sidecar"}};
  for (const auto& [name, queue] : view.queues) {
    std::map<std::string, size_t> counts;
    for (const std::string& consumer : queue.consumers) {
      const auto [first, last] = view.connections.equal_range(consumer);
      const auto direct = std::find_if(first, last, [](const auto& each) { return !each.second.sidecar; });
      if (first == last) ++counts["unknown: the broker does not name its connection"];
      if (direct != last) ++counts[direct->second.client];
    }
    for (const auto& [client, count] : counts) {
      json.push_back({{"queue", name}, {"consumers", count}, {"client", client}});
      rows.push_back({printable(name), std::to_string(count), printable(client)});
    }
  }
  return json.empty() ? "  the broker lists no consumer without a sidecar\n"
                      : text_table(rows, Columns::Align::left);
}

// By their names, since the list needs no file.
std::string list_kept_queues(const VhostView& view, Json& json) {
  std::vector<TableRow> rows{{"kept queue", "messages"}};
  for (const auto& [name, queue] : view.queues) {
    const bool is_kept = config::is_holding_queue(name) || name.ends_with(config::failed_queue_of(""));
    if (!is_kept || name.starts_with(config::wait_prefix) || queue.messages == 0) continue;
    json.push_back({{"queue", name}, {"messages", queue.messages}});
    rows.push_back({printable(name), std::to_string(queue.messages)});
  }
  return json.empty() ? "" : "\n" + text_table(rows, Columns::Align::left);
}

bool has_binding(const VhostView& view, const Declaration& wanted) {
  const auto exchange = view.exchanges.find(wanted.exchange);
  return exchange != view.exchanges.end() &&
         std::ranges::any_of(exchange->second.bindings, [&](const VhostView::Binding& each) {
           return each.is_to_queue && each.destination == wanted.name &&
                  (each.key == wanted.key || exchange->second.type == "fanout");
         });
}

std::string list_missing_bindings(const config::Config& config, const VhostView& view, Json& json) {
  if (!config.broker.is_topology_external) return "";
  std::string text;
  for (const Declaration& item : topology_of(config).items) {
    if (item.kind != Declaration::Kind::binding || has_binding(view, item)) continue;
    json.push_back({{"exchange", item.exchange}, {"queue", item.name}, {"routing_key", item.key}});
    text += "MISSING " + printable_line(item.text()) + "\n";
  }
  return text.empty() ? "" : "\n" + text + "Import what `bellhop topology` prints.\n";
}

}  // namespace

int print_fleet_listing(const config::Config& config, const VhostView& view, bool as_json,
                        std::ostream& out) {
  Json sidecars = Json::array(), direct = Json::array(), kept = Json::array(), missing = Json::array();
  const std::string text = list_sidecars(view, sidecars) + "\n" + list_direct_consumers(view, direct) +
                           list_kept_queues(view, kept) + list_missing_bindings(config, view, missing);
  const Json all{{"ok", missing.empty()},
                 {"sidecars", sidecars},
                 {"direct_consumers", direct},
                 {"missing_bindings", missing},
                 {"kept_queues", kept}};
  out << (as_json ? json_output(all) : text);
  return missing.empty() ? 0 : 1;
}

}  // namespace bellhop

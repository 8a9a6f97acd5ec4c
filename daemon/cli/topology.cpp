#include "daemon/cli/topology.h"

#include <nlohmann/json.hpp>

#include "daemon/base/json_output.h"
#include "daemon/base/problem_lines.h"
#include "daemon/broker/broker_client.h"
#include "daemon/topology/documents.h"
#include "daemon/topology/permissions.h"
#include "proto/text.h"

namespace bellhop {

namespace {

using Json = nlohmann::ordered_json;

// --no-secrets lets any missing variable pass, but without one of these the output would be wrong.
bool shapes_topology(const std::string& key) {
  return std::ranges::any_of(
      std::array{"include", "pipelines", "queues", "kept_queues", "role", "runs", "broker.topology"},
      [&key](const char* section) { return key.starts_with(section); });
}

std::set<std::string> vhosts_to_print(const config::Loaded& loaded, std::ostream& err) {
  const config::Broker& broker = loaded.config.broker;
  std::set<std::string> vhosts;
  bool is_open = broker.urls.empty();
  for (const config::BrokerUrl& url : broker.urls) {
    vhosts.merge(named_vhosts(broker, url));
    is_open = is_open || clients_choose_vhost(broker, url);
  }
  for (const auto& [key, lack] : loaded.unchecked_keys)
    is_open = is_open || key.starts_with("broker.url") || key.starts_with("broker.vhost");
  if (vhosts.empty()) vhosts = named_vhosts(broker, {});
  if (is_open)
    print_problem(err, "this is for virtual host '" + joined(vhosts, "' and '") +
                           "'; if clients use another, name it with --vhost");
  return vhosts;
}

void print_permissions(const config::Config& config, bool as_json, std::ostream& out) {
  const Permissions needs = permissions_of(config);
  Json all;
  for (const auto& [kind, names] : needs.by_kind()) {
    const std::string pattern = names->empty() ? "^$" : "^(" + joined(patterns_of(*names), "|") + ")$";
    all[kind] = pattern;
    if (!as_json) out << kind << '\t' << pattern << '\n';
  }
  if (as_json) out << json_output(all);
}

// The keys are plain words, and a JSON scalar is YAML too.
void print_yaml(const Json& object, const std::string& indent, std::ostream& out) {
  for (const auto& [key, value] : object.items()) {
    out << indent << key << (value.is_object() ? ":\n" : ": " + json_output(value));
    if (value.is_object()) print_yaml(value, indent + "  ", out);
  }
}

void print_resources(const Json& resources, bool as_json, std::ostream& out) {
  if (as_json) {
    out << json_output(Json{{"apiVersion", "v1"}, {"kind", "List"}, {"items", resources}});
    return;
  }
  for (const Json& resource : resources) print_yaml(resource, "", out << "---\n");
}

std::vector<std::string> added_permissions(const config::Config& before, const config::Config& after) {
  const Permissions old = permissions_of(before), now = permissions_of(after);
  std::vector<std::string> lines;
  for (size_t i = 0; i < now.by_kind().size(); ++i) {
    const auto [kind, names] = now.by_kind().at(i);
    std::set<std::string> added = patterns_of(*names);
    for (const std::string& pattern : patterns_of(*old.by_kind().at(i).second)) added.erase(pattern);
    if (!added.empty())
      lines.push_back(std::string("needs ") + kind + " permission on " + joined(added, "|"));
  }
  return lines;
}

}  // namespace

int print_topology(const config::Source& source, const TopologyOptions& options, std::ostream& out,
                   std::ostream& err) {
  const config::Loaded loaded = config::load(source);
  if (print_errors(err, loaded.errors)) return 2;
  const auto unknown = std::ranges::find_if(loaded.unchecked_keys,
                                            [](const auto& each) { return shapes_topology(each.first); });
  if (unknown != loaded.unchecked_keys.end())
    return fail_with(2, err,
                     unknown->first + " " + unknown->second + ", and the topology depends on it: set it");
  const config::Config& config = loaded.config;
  const Topology topology = topology_of(config);
  for (const std::string& match : topology.unresolved_rules)
    print_problem(err, "the rule for queues " + config::quoted(match) +
                           " has a wildcard: name the queues that this service consumes in role.serves");
  if (source.leniency.is_shared)
    print_problem(err,
                  "sidecars with `broker.topology: external` need more: print one of their files instead");
  if (options.permissions) {
    if (!config.role)
      print_problem(err, "the file has no `role`, so these cover all its pipelines and queues");
    print_permissions(config, options.json, out);
    return 0;
  }
  for (const std::string& queue : topology.foreign_queues)
    print_problem(err, "queue '" + queue + "' must exist before the import");
  const Json definitions =
      definitions_of(topology, options.vhost ? std::set{*options.vhost} : vhosts_to_print(loaded, err));
  if (options.cluster)
    print_resources(operator_resources(definitions, *options.cluster), options.json, out);
  else
    out << json_output(definitions);
  return 0;
}

bool print_added_topology(const config::Config& before, const config::Config& after, Report& report) {
  const Topology old = topology_of(before), now = topology_of(after);
  const bool is_external = after.broker.is_topology_external;
  report.section("topology");
  std::vector<std::string> added;
  for (const Declaration& item : now.items) {
    const Declaration* const was = old.find(item);
    if (was == nullptr) added.push_back("adds " + item.text());
    if (was != nullptr && *was != item)
      report.line(item.text() + " has other arguments now, but an existing one stays as it is");
  }
  for (const Policy& policy : now.policies) {
    const auto was = std::ranges::find(old.policies, policy.name, &Policy::name);
    if (was == old.policies.end() || was->pattern != policy.pattern)
      added.push_back((was == old.policies.end() ? "adds policy " : "changes policy ") + policy.name);
  }
  if (is_external || after.role)
    std::ranges::move(added_permissions(before, after), std::back_inserter(added));
  for (const std::string& line : added) report.line(line);
  if (!is_external || added.empty()) return false;
  report.line("broker.topology is external: import this first, as `bellhop topology` prints it");
  return true;
}

}  // namespace bellhop

#include "daemon/topology/documents.h"

#include <map>
#include <nlohmann/json.hpp>

#include "daemon/claims/digest.h"
#include "proto/text.h"

namespace bellhop {

namespace {

using Json = nlohmann::ordered_json;

void add_definition(Json& all, const Declaration& item, const std::string& vhost) {
  Json arguments = Json::object();
  for (const auto& [name, value] : item.arguments)
    arguments[name] = std::visit([](const auto& each) { return Json(each); }, value);
  if (item.kind == Declaration::Kind::binding)
    return all["bindings"].push_back({{"source", item.exchange},
                                      {"vhost", vhost},
                                      {"destination", item.name},
                                      {"destination_type", "queue"},
                                      {"routing_key", item.key},
                                      {"arguments", arguments}});
  Json one{{"name", item.name},
           {"vhost", vhost},
           {"durable", item.durable},
           {"auto_delete", item.auto_delete},
           {"arguments", arguments}};
  if (item.kind == Declaration::Kind::queue) return all["queues"].push_back(one);
  one["type"] = item.type;
  one["internal"] = item.internal;
  all["exchanges"].push_back(one);
}

// A DNS label. The hash tells apart what the readable part does not.
std::string resource_name(const Json& spec, const std::string& cluster) {
  constexpr size_t readable_bytes_max = 51, hash_digits = 10;
  Json identity = Json::array({cluster});
  for (const char* key : {"vhost", "name", "source", "destination", "routingKey"})
    identity.push_back(spec.value(key, ""));
  std::string name;
  for (const char c :
       lower_case(spec.value("name", spec.value("destination", ""))).substr(0, readable_bytes_max) + "-") {
    if ((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9'))
      name += c;
    else if (!name.empty() && name.back() != '-')
      name += '-';
  }
  return name + sha256_hex(as_bytes(identity.dump(-1, ' ', false, Json::error_handler_t::replace)))
                    .substr(0, hash_digits);
}

Json operator_resource(const std::string& kind, const Json& definition, const std::string& cluster) {
  const std::map<std::string, std::string> renamed{{"auto_delete", "autoDelete"},
                                                   {"destination_type", "destinationType"},
                                                   {"routing_key", "routingKey"},
                                                   {"apply-to", "applyTo"}};
  Json spec;
  for (const auto& [key, value] : definition.items()) {
    if (key != "internal" && value != Json::object())
      spec[renamed.contains(key) ? renamed.at(key) : key] = value;
  }
  if (kind == "Queue") {
    spec["type"] = definition.at("arguments").at("x-queue-type");
    // Otherwise pruning the resource of a former delay or step would delete its messages.
    spec["deletionPolicy"] = "retain";
  }
  spec["rabbitmqClusterReference"] = {{"name", cluster}};
  if (const size_t slash = cluster.find('/'); slash != std::string::npos)
    spec["rabbitmqClusterReference"] = {{"name", cluster.substr(slash + 1)},
                                        {"namespace", cluster.substr(0, slash)}};
  return {{"apiVersion", "rabbitmq.com/v1beta1"},
          {"kind", kind},
          {"metadata", {{"name", resource_name(spec, cluster)}}},
          {"spec", spec}};
}

}  // namespace

nlohmann::ordered_json definitions_of(const std::map<std::string, Topology>& by_vhost) {
  Json all;
  for (const char* list : {"exchanges", "queues", "bindings", "policies"}) all[list] = Json::array();
  for (const auto& [vhost, topology] : by_vhost) {
    for (const Declaration& item : topology.items) add_definition(all, item, vhost);
    for (const Policy& policy : topology.policies)
      all["policies"].push_back({{"name", policy.name},
                                 {"vhost", vhost},
                                 {"pattern", policy.pattern},
                                 {"apply-to", policy.applies_to},
                                 {"definition", Json::parse(policy.definition)},
                                 {"priority", policy.priority}});
  }
  return all;
}

nlohmann::ordered_json operator_resources(const nlohmann::ordered_json& definitions,
                                          const std::string& cluster) {
  constexpr std::array<std::pair<const char*, const char*>, 4> kinds{
      {{"exchanges", "Exchange"}, {"queues", "Queue"}, {"bindings", "Binding"}, {"policies", "Policy"}}};
  Json all = Json::array();
  for (const auto& [list, kind] : kinds) {
    for (const Json& definition : definitions.at(list))
      all.push_back(operator_resource(kind, definition, cluster));
  }
  return all;
}

}  // namespace bellhop

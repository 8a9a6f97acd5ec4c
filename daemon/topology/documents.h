// A topology in the forms that RabbitMQ and its topology operator import. Pure.
#pragma once

#include <map>
#include <nlohmann/json_fwd.hpp>
#include <string>

#include "daemon/topology/topology.h"

namespace bellhop {

// For `rabbitmqctl import_definitions`. It has no virtual hosts or permissions, which an import would
// replace.
nlohmann::ordered_json definitions_of(const std::map<std::string, Topology>& by_vhost);

// An array of the operator's resources for these definitions. A resource has the same name in every service's
// output. `cluster` is NAME or NAMESPACE/NAME.
nlohmann::ordered_json operator_resources(const nlohmann::ordered_json& definitions,
                                          const std::string& cluster);

}  // namespace bellhop

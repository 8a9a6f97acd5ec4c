// Questions about an external topology that need no permission beyond the role's. All calls wait, and an
// error means that the connection is lost.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "daemon/broker/existing.h"

namespace bellhop {

// Tells whether a passive declaration of a name is worth trying. From 4.2.6 on RabbitMQ refuses one, and logs
// an error, unless the user has a permission on the name.
std::function<bool(const std::string&)> askable_names(const BrokerClient& connection,
                                                      const config::Config& config);

struct TopologySurvey {
  size_t found = 0;
  std::vector<std::string> missing,
      missing_for_others;  // as Declaration::text(); by whether the role uses it
};
// AMQP cannot see bindings and policies.
Result<TopologySurvey> survey_topology(BrokerClient& connection, const config::Config& config);

// As kind_of_queue(). A queue of an external topology is taken to have its arguments, if it has its type.
Result<QueueKind> kind_in_topology(BrokerClient& connection, const config::Config& config,
                                   const std::string& queue);

}  // namespace bellhop

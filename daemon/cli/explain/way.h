// The way of a publish through a configuration, as the daemon's own routing table and stamper decide it.
// Pure: it needs no broker and no store.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "config/route_tests.h"
#include "config/routing_table.h"

namespace bellhop {

// It points into the routing table.
struct Way {
  const config::Plan* plan = nullptr;  // null: no route of that name has a destination
  std::string refusal;                 // not empty: bellhop refuses the publish, and nothing below is set
  std::string exchange, routing_key;   // as the broker gets them
  std::string store;                   // empty: the body stays in the message
  const config::Pipeline* pipeline = nullptr;
  std::vector<std::string> steps;    // that lie ahead; of an itinerary, the names of its stops
  std::optional<std::string> queue;  // the one that was named, or that the default exchange leads to

  // Its body may be offloaded, but the file has no store for that.
  bool lacks_store() const {
    return plan != nullptr && plan->claim_check.enabled && plan->claim_check.store.empty();
  }
};

// The table of a configuration that outlives it.
config::RoutingTable borrowing_table(const config::Config& config);

Way way_of(const config::TrialPublish& publish, const config::Config& config,
           const config::RoutingTable& routing);

}  // namespace bellhop

// The member `large_bodies` of /status.
#pragma once

#include <nlohmann/json.hpp>

#include "daemon/metrics/large_bodies.h"

namespace bellhop {

inline nlohmann::ordered_json large_bodies_json(const LargeBodies& bodies) {
  auto out = nlohmann::ordered_json::array();
  for (const LargeBodies::Target& each : bodies.busiest()) {
    out.push_back({{"vhost", each.vhost},
                   {"exchange", each.exchange},
                   {"queue", each.queue},
                   {"messages", each.messages},
                   {"bytes", each.bytes}});
  }
  return out;
}

}  // namespace bellhop

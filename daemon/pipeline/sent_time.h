// The header bellhop-sent-at: when a message was sent to its step. AMQP tells no consumer how long a message
// stood in its queue, so the wait at a step is measured from it. Pure.
#pragma once

#include <string_view>

#include "config/config.h"

namespace bellhop {

inline constexpr std::string_view sent_at_header = "bellhop-sent-at";

// The messages of a plain pipeline have exactly the headers that the AceMQ libraries write.
inline bool measures_waits(const config::Pipeline* pipeline) {
  return pipeline != nullptr && (!pipeline->step_options.empty() || pipeline->track);
}

}  // namespace bellhop

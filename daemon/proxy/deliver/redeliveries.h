// Judges a delivery by the crashes and timeouts of its earlier ones, which no sidecar may have survived
// (docs/retries.md, "Crashes and restarts"). The session's thread.
//
// The broker also counts what was only prefetched behind the culprit. So only a consumer's first worn
// delivery can fail, and those behind it are copied before they would.
#pragma once

#include <optional>
#include "daemon/proxy/channel/channel.h"
#include "daemon/proxy/context/session_state.h"
#include "daemon/proxy/settle/failure.h"

namespace bellhop {

// From this delivery count on, bellhop holds nothing: RabbitMQ 4 drops a message after 20.
inline constexpr int64_t near_limit_from = 10;

struct Redelivery {
  std::optional<Failure> failure = {};  // if set, no worker sees it
  uint32_t alone_ms = 0;                // how long it may keep later deliveries waiting
};

// Nothing: these rules do not apply to it. `digests_body`: its identity is not known yet. Precondition:
// crashes count on its queue.
std::optional<Wear> wear_of(const SessionState& state, const Input& input, Bytes header_fields,
                            bool digests_body);
// Once the input is whole. Sets Input::is_worn.
Redelivery judge_redelivery(Shared& shared, const Channel& channel, Input& input, const Wear& wear);

}  // namespace bellhop

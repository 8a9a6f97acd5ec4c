// An ack can overtake a hop that its worker sent first, on another channel or connection. It then looks like
// an ack that ends its run. These functions decide how long bellhop waits to find out:
//
// 1. It holds the ack briefly, unless the step's workers are known to end runs.
// 2. It passes the ack on, which frees the prefetch slot, and keeps the input's copy. A hop that is refused
//    now sends that copy back to the step.
//
// Both waits start anew while the hops of older inputs are still coming. One thread (the session's).
#pragma once

#include "daemon/proxy/channel/channel.h"
#include "daemon/proxy/context/session_host.h"
#include "daemon/proxy/context/session_state.h"

namespace bellhop {

// Precondition of all: the input has a run, and is acknowledged.
bool may_overtake_hop(const SessionState& state, const Channel& channel, const Input& input);
void note_hop_begun(Channel& channel, const Input& input, uint64_t now_ms);

struct LateHopWait {
  uint64_t ack_until_ms, copy_until_ms;
  uint64_t close_until_ms;  // replaces both before a close or a commit
};
LateHopWait late_hop_wait(const SessionState& state, const SessionHost& host, const Channel& channel,
                          const Input& input);

}  // namespace bellhop

// The way out: whatever settles a delivery at the broker, for the client or for bellhop, passes let_go() and
// says where the message's run is now. Only a nack in a transaction does not: bellhop relays it as it is.
// One thread (the session's).
#pragma once

#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/channel/run_tracking.h"

namespace bellhop {

// Forgets the tag's input, if it has one, and counts a run that has left its route. False: the input has a
// run, and `where` is unknown. Nothing was done, and the caller must keep the delivery.
[[nodiscard]] inline bool let_go(const MessageEvents& events, Channel& channel, uint64_t tag,
                                 Whereabouts where) {
  const Input* const input = channel.inputs.find(tag);
  if (input == nullptr) return true;
  if (input->run != nullptr) {
    if (where == Whereabouts::unknown) return false;
    // A run that is being undone was counted when that began.
    if (ends_early(where) && !input->run->is_undoing) events.report(event::EndedEarly{where}, *input);
  }
  channel.inputs.remove(tag);
  channel.settled.add(events.meter.now_ms);
  return true;
}

}  // namespace bellhop

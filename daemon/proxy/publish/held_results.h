// HeldResults: the frames of a lease's result that cannot go on yet, for example for lack of scratch room.
// Any other session stops reading its client then. A queue's session must go on reading, because the other
// leases share its socket. So it keeps the frames of that one channel here, and tells the door to write no
// more of that body. Only what was already under way, about 1 MiB, can still arrive.
//
// One thread (the session's).
#pragma once

#include <deque>
#include <functional>
#include <map>

#include "daemon/proxy/channel/channel.h"
#include "daemon/proxy/channel/session_part.h"

namespace bellhop {

class HeldResults : SessionPart {
 public:
  explicit HeldResults(const SessionPart& session) : SessionPart(session) {}

  bool empty() const { return held_.empty(); }
  bool has(const Channel& channel) const { return held_.contains(channel.id); }
  // Whether the channel's upload has so much in memory that its next frame has to wait.
  bool is_over_budget(const Channel& channel) const;
  void add(const Channel& channel, const proto::Frame& frame);
  // The channel ends, and its result with it.
  void drop(uint16_t channel);
  // Offers each channel's frames in their order, until `take` returns why one has to wait. `take` must not
  // borrow from a frame beyond its call.
  void pump(const std::function<WaitReason(Channel&, const proto::Frame&)>& take);

 private:
  struct Held {
    uint64_t generation;
    MemoryLease memory;
    std::deque<Buffer> frames{};
  };

  std::map<uint16_t, Held> held_;
};

}  // namespace bellhop

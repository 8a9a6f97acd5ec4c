// UnsentPublishes: reports the publishes that had left the relay when their broker connection ended, and
// whose last frame the kernel had not taken. It finds them among the link's unsent frames
// (wire/unsent_frames.h).
//
// 1. Nothing on the private channel counts. The broker delivers the inputs of those publishes again.
// 2. A publish of which bellhop has a copy does not count. The copy is either sent, or counted when it
//    is dropped.
// 3. A publish whose last frames were still to come counts once, unless its client never wrote them.
//
// The notes for rules 2 and 3 are made while the channels still exist. One thread (the session's).
#pragma once

#include <cstdint>
#include <set>
#include <utility>
#include <vector>

#include "daemon/proxy/context/session_state.h"

namespace bellhop {

class UnsentPublishes {
 public:
  // `later_count` further publishes of the channel have begun to leave since the one that has a copy.
  void note_copy(uint16_t channel, uint64_t later_count) { copies_.emplace(channel, later_count); }
  // The channel's latest publish has left only in part.
  void note_incomplete(uint16_t channel) { incomplete_.insert(channel); }
  // `starts` are those of Link::take_unsent(). `has_input_ended`: the relay has had all of the client's
  // frames. Notes apply to the first call only.
  void report(const SessionState& state, const std::vector<Buffer>& starts, bool has_input_ended);

 private:
  std::set<std::pair<uint16_t, uint64_t>> copies_;
  std::set<uint16_t> incomplete_;
  bool has_reported_ = false;
};

}  // namespace bellhop

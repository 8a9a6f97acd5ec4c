// NoAckBook: how far the ends of a channel's no_ack consumers have come. Only deliver/no_ack_ends.h, which
// has the rules, reads and writes it. One thread (the session's).
//
//   consuming ── a claim is parked ──► missed_claim
//       │ its client is done with it       │ likewise
//       ▼                                  ▼
//     left ───── a claim is parked ──► parking: all that follows is parked too
#pragma once

#include <cstdint>
#include <map>

namespace bellhop {

class NoAckBook {
  friend class NoAckEnds;

  enum class State : uint8_t { consuming, missed_claim, left, parking };
  struct End {
    State state = State::consuming;
    uint64_t allowance_bytes = uint64_t{4} << 20;  // of the payloads that it may still get once it has left

    bool has_left() const { return state == State::left || state == State::parking; }
    bool has_missed_claim() const { return state == State::missed_claim || state == State::parking; }
    void leave() { state = has_missed_claim() ? State::parking : State::left; }
    void miss_claim() { state = has_left() ? State::parking : State::missed_claim; }
  };

  std::map<uint32_t, End> ends_;  // by Consumer::serial; one that is not here is consuming
  bool parks_all_ = false;        // whatever the broker still sends to any of them
};

}  // namespace bellhop

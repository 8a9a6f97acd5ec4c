// PublishLedger: how many publishes a channel has read, and what has become of them. Only the assertions of
// invariants.h read it, so a release build counts nothing. One thread (the session's).
#pragma once

#include <cstdint>

#include "daemon/log/dev_assert.h"

namespace bellhop {

class PublishLedger {
 public:
  // A publish that enters the channel's queue again, to be sent late, counts once more.
  void add_read() { add(read_, 1); }
  // Call each of these when the publish stops waiting, and before anything that can close the channel.
  void add_sent() { add(sent_, 1); }
  void add_refused() { add(refused_, 1); }
  void add_dropped(uint64_t count = 1) { add(dropped_, count); }
  // A part that owes the outcome from now on has taken it: a part of settle/, or LatePublishes.
  void add_taken() { add(taken_, 1); }

  bool is_balanced(uint64_t waiting_count) const {
    return read_ == sent_ + refused_ + dropped_ + taken_ + waiting_count;
  }

 private:
  static void add(uint64_t& sum, uint64_t count) {
    if constexpr (is_development_build) sum += count;
  }

  uint64_t read_ = 0, sent_ = 0, refused_ = 0, dropped_ = 0, taken_ = 0;
};

}  // namespace bellhop

// ReleasedBurst: publishes without confirms that have waited behind an upload, and now leave together. A
// quorum queue of RabbitMQ 3 takes them 16 at a time, and drops the rest when their channel ends. Directly
// they would have arrived long before the close, so it waits for them. One thread (the session's).
#pragma once

#include <algorithm>
#include <cstdint>

namespace bellhop {

class ReleasedBurst {
 public:
  // The broker is taken to need a millisecond for each.
  void add(uint64_t now_ms) {
    taken_at_ms_ = std::clamp(taken_at_ms_ + 1, now_ms + 1, now_ms + backlog_max);
    if (taken_at_ms_ - now_ms > batch) safe_at_ms_ = taken_at_ms_ + margin_ms;
  }
  // 0: the channel may close.
  uint64_t left_ms(uint64_t now_ms) const { return safe_at_ms_ - std::min(safe_at_ms_, now_ms); }

 private:
  static constexpr uint64_t batch = 16, backlog_max = 1000, margin_ms = 250;

  uint64_t taken_at_ms_ = 0, safe_at_ms_ = 0;
};

}  // namespace bellhop

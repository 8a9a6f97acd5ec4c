// LineBudget: lets single events have lines of their own, up to a number in each period. The caller folds the
// other events with trouble.h. A period begins with its first line. Any thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <mutex>

namespace bellhop {

class LineBudget {
 public:
  using Clock = std::chrono::steady_clock;

  LineBudget(uint32_t lines_max, Clock::duration period) : lines_max_(lines_max), period_(period) {}

  // Returns whether one more line may be written, and counts that line.
  bool take(Clock::time_point now) {
    const std::lock_guard lock(mutex_);
    if (now >= period_end_) {
      period_end_ = now + period_;
      lines_ = 0;
    }
    if (lines_ == lines_max_) return false;
    ++lines_;
    return true;
  }

 private:
  const uint32_t lines_max_;
  const Clock::duration period_;
  std::mutex mutex_;
  Clock::time_point period_end_;
  uint32_t lines_ = 0;
};

}  // namespace bellhop

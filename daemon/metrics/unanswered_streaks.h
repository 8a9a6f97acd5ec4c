// UnansweredStreaks: since when each step's attempts have kept ending without an answer of their worker, by a
// timeout or a crash. Each such end starts a new delivery, so the age of a step's oldest delivery does not
// show that stall. A streak outlasts its sessions, and ignores answers: the reader knows the latest. Any
// thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <mutex>

namespace bellhop {

// Steps are numbers of MetricNames::steps, and times are those of monotonic_ms().
class UnansweredStreaks {
 public:
  // A longer pause between one attempt's end and the next one's delivery ends the streak.
  static constexpr uint64_t pause_ms_max = 60'000;

  void add(size_t step, uint64_t work_ms, uint64_t now_ms) {
    const uint64_t delivered_ms = now_ms - std::min(work_ms, now_ms);
    const std::lock_guard lock(mutex_);
    Streak& streak = streaks_.try_emplace(step, Streak{delivered_ms, now_ms}).first->second;
    if (delivered_ms > streak.latest_ms + pause_ms_max) streak.began_ms = delivered_ms;
    streak.latest_ms = now_ms;
  }

  // How long the streak has lasted; 0 if there is none. `unsettled_ms` is the age of the step's oldest
  // delivery, which continues the streak if it came soon enough.
  uint64_t length_ms(size_t step, uint64_t unsettled_ms, uint64_t now_ms) const {
    const std::lock_guard lock(mutex_);
    const auto found = streaks_.find(step);
    if (found == streaks_.end() || now_ms > found->second.latest_ms + pause_ms_max + unsettled_ms) return 0;
    return now_ms - std::min(found->second.began_ms, now_ms);
  }

 private:
  struct Streak {
    uint64_t began_ms = 0, latest_ms = 0;
  };

  mutable std::mutex mutex_;
  std::map<size_t, Streak> streaks_;
};

}  // namespace bellhop

#include "daemon/local_client/alarms.h"

#include <algorithm>

namespace bellhop {

// An alarm that is cleared leaves the timer as it is: most are, and the timer then only looks around.
void Alarms::arm() {
  if (entries_.empty()) return;
  const uint64_t first_ms = entries_.begin()->first;
  if (armed_ms_ != 0 && armed_ms_ <= first_ms) return;
  armed_ms_ = first_ms;
  timer_.start(first_ms - std::min(first_ms, now_ms()));
}

void Alarms::ring() {
  armed_ms_ = 0;
  while (!entries_.empty() && entries_.begin()->first <= now_ms()) {
    Alarm* const due = entries_.begin()->second;
    due->clear();
    const std::function<void()> rings = due->rings_;  // it may destroy the alarm
    rings();
  }
  arm();
}

void Alarm::set(uint64_t after_ms) {
  clear();
  const uint64_t now_ms = alarms_.now_ms();
  entry_ = alarms_.entries_.emplace(now_ms + std::min(after_ms, UINT64_MAX - now_ms), this);
  alarms_.arm();
}

void Alarm::clear() {
  if (entry_) alarms_.entries_.erase(*entry_);
  entry_.reset();
}

}  // namespace bellhop

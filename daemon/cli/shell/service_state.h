// What the workers of `bellhop work --post` know of their service together. Any thread.
#pragma once

#include <atomic>
#include <chrono>
#include <mutex>
#include <string>
#include <utility>

namespace bellhop {

// Says when to print the reason for a wait: when it changes, and once a minute.
class WaitNotice {
 public:
  bool is_due(const std::string& reason) {
    const std::lock_guard lock(mutex_);
    const auto now = std::chrono::steady_clock::now();
    if (reason == reason_ && now < printed_at_ + std::chrono::minutes(1)) return false;
    reason_ = reason;
    printed_at_ = now;
    return true;
  }
  // Returns whether a wait was announced.
  bool end() {
    const std::lock_guard lock(mutex_);
    return !std::exchange(reason_, {}).empty();
  }

 private:
  std::mutex mutex_;
  std::string reason_;
  std::chrono::steady_clock::time_point printed_at_;
};

struct ServiceState {
  std::atomic<bool> is_reachable = false, has_warned_of_body = false;
  WaitNotice notice;  // of the wait for a connection
};

}  // namespace bellhop

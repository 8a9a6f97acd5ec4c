// ConfirmPacer: lets a lane become empty although its publishers go on. The disk confirms faster than a
// broker, so without it a busy publisher would stay behind the spool for ever.
//
// 1. While the broker takes messages, publishers get one confirm for every two that bellhop forwards.
// 2. No confirm waits longer than wait_ms_max.
// 3. When the lane is empty, or the broker takes nothing, no confirm waits.
//
// Any thread. Confirms run in their order, under the lock. Times are the spool's.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>

namespace bellhop {

class ConfirmPacer {
 public:
  static constexpr uint64_t wait_ms_max = 1000;

  // `confirm` answers for so many messages. It runs once, now or later.
  void add(uint64_t messages, uint64_t now_ms, std::function<void()> confirm) {
    const std::lock_guard<std::mutex> lock(mutex_);
    waiting_.push_back({2 * messages, now_ms + wait_ms_max, std::move(confirm)});
    release(now_ms);
  }
  void forwarded(uint64_t messages, bool is_lane_empty, uint64_t now_ms) {
    const std::lock_guard<std::mutex> lock(mutex_);
    credit_ += messages;
    if (is_lane_empty) is_on_ = false;
    release(now_ms);
  }
  // Who turns it on calls again several times a second, until it turns it off.
  void turn(bool is_on, uint64_t now_ms) {
    const std::lock_guard<std::mutex> lock(mutex_);
    is_on_ = is_on;
    release(now_ms);
  }

 private:
  struct Waiting {
    uint64_t cost, due_ms;
    std::function<void()> confirm;
  };

  void release(uint64_t now_ms) {
    for (; !waiting_.empty(); waiting_.pop_front()) {
      const Waiting& first = waiting_.front();
      if (is_on_ && credit_ < first.cost && now_ms < first.due_ms) return;
      credit_ = credit_ < first.cost ? 0 : credit_ - first.cost;
      first.confirm();
    }
    credit_ = 0;
  }

  std::mutex mutex_;             // all below
  std::deque<Waiting> waiting_;  // a second's appends at most
  uint64_t credit_ = 0;
  bool is_on_ = false;
};

}  // namespace bellhop

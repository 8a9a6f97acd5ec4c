// Refusals: counts the connections that a limit on sessions has turned away. Any thread.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>

namespace bellhop {

class Refusals {
 public:
  // `limit` is the key under `limits` or `http`, as a literal.
  explicit Refusals(const char* limit) : limit_(limit) {}

  void add() {
    last_at_ = Clock::now();
    ++count_;
  }
  const char* limit() const { return limit_; }
  uint64_t count() const { return count_; }
  bool has_any_within(std::chrono::milliseconds time) const {
    return count_ != 0 && Clock::now() - last_at_.load() < time;
  }

 private:
  using Clock = std::chrono::steady_clock;

  const char* const limit_;
  std::atomic<uint64_t> count_{0};
  std::atomic<Clock::time_point> last_at_;
};

}  // namespace bellhop

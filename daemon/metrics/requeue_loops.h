// RequeueLoops: counts the requeues of each run on steps without `retry`, so that `status` can name a loop.
// The broker need not end one: classic queues have no delivery limit, and RabbitMQ 4.3 does not count a
// basic.nack. Any thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace bellhop {

class RequeueLoops {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr uint64_t requeues_min = 25;  // above RabbitMQ 4's delivery limit
  static constexpr std::chrono::seconds shown_for{60};
  static constexpr size_t runs_of_step_max = 64;

  struct Loop {
    std::string pipeline, step, run;
    uint64_t requeues = 0;
  };

  void count(const std::string& pipeline, const std::string& step, const std::string& run,
             Clock::time_point now);
  // Returns each step's longest loop that had a requeue within `shown_for`.
  std::vector<Loop> current(Clock::time_point now) const;

 private:
  struct Requeues {
    uint64_t count = 0;
    Clock::time_point latest;
  };
  mutable std::mutex mutex_;
  std::map<std::pair<std::string, std::string>, std::map<std::string, Requeues>> runs_by_step_;
};

}  // namespace bellhop

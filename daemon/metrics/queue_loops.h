// QueueLoops: the queues whose consumers requeue messages again and again, because no `retry` applies. Steps
// without `retry` are in requeue_loops.h, which knows their runs. Any thread.
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/metrics/requeue_loops.h"

namespace bellhop {

class QueueLoops {
 public:
  using Clock = RequeueLoops::Clock;
  static constexpr size_t queues_max = 64;

  struct Loop {
    std::string vhost, queue;
    std::string no_retry_reason;  // why its `retry` does not apply; empty: it has none
    uint64_t rounds = 0;          // since the last pause of RequeueLoops::shown_for
    Clock::time_point latest;
  };

  // One round, as proxy/channel/redelivered_tags.h defines it. It does not count if its redelivery arrived
  // before the queue's previous round, as when many channels each requeue what they hold.
  void count(const std::string& vhost, const std::string& queue, std::string_view no_retry_reason,
             Clock::time_point arrived_at, Clock::time_point now);
  // Those that have had RequeueLoops::requeues_min rounds, and no pause since.
  std::vector<Loop> current(Clock::time_point now) const;

 private:
  mutable std::mutex mutex_;
  std::map<std::pair<std::string, std::string>, Loop> loops_;
};

}  // namespace bellhop

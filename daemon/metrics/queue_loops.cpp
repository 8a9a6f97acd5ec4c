#include "daemon/metrics/queue_loops.h"

#include <algorithm>

namespace bellhop {

void QueueLoops::count(const std::string& vhost, const std::string& queue, std::string_view no_retry_reason,
                       Clock::time_point arrived_at, Clock::time_point now) {
  const std::lock_guard lock(mutex_);
  std::erase_if(loops_,
                [now](const auto& each) { return now - each.second.latest > RequeueLoops::shown_for; });
  // Only quiet queues make room. If many loop in turn, evicting one would keep every count at 1.
  if (loops_.size() == queues_max && !loops_.contains({vhost, queue})) return;
  Loop& loop = loops_[{vhost, queue}];
  if (arrived_at < loop.latest) return;
  loop = {vhost, queue, std::string(no_retry_reason), loop.rounds + 1, now};
}

std::vector<QueueLoops::Loop> QueueLoops::current(Clock::time_point now) const {
  const std::lock_guard lock(mutex_);
  std::vector<Loop> found;
  for (const auto& [key, loop] : loops_) {
    if (loop.rounds >= RequeueLoops::requeues_min && now - loop.latest <= RequeueLoops::shown_for)
      found.push_back(loop);
  }
  return found;
}

}  // namespace bellhop

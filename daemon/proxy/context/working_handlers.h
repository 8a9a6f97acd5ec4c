// WorkingHandlers lists, during a drain, the sessions whose clients hold deliveries. A handler may await a
// reply on any connection, so each session decides by this list which consumers it still serves. Any thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <mutex>
#include <set>
#include <utility>

namespace bellhop {

class WorkingHandlers {
 public:
  // The queues of a session's unsettled deliveries from before the drain, each as Consumer::temporary_queue.
  using Queues = std::set<uint64_t>;
  static constexpr uint64_t other_queue = 0;  // any that is not known to be temporary

  void set(uint64_t session_id, Queues queues) {
    const std::lock_guard lock(mutex_);
    sessions_[session_id] = std::move(queues);
  }
  void remove(uint64_t session_id) {
    const std::lock_guard lock(mutex_);
    sessions_.erase(session_id);
  }
  bool empty() const {
    const std::lock_guard lock(mutex_);
    return sessions_.empty();
  }
  bool has_other_queue_than(uint64_t queue) const {
    const std::lock_guard lock(mutex_);
    return std::ranges::any_of(
        sessions_, [queue](const auto& each) { return each.second.size() > each.second.count(queue); });
  }

 private:
  mutable std::mutex mutex_;
  std::map<uint64_t, Queues> sessions_;
};

}  // namespace bellhop

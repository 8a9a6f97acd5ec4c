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
  bool has_any_queue() const {
    const std::lock_guard lock(mutex_);
    return std::ranges::any_of(sessions_, [](const auto& each) { return !each.second.empty(); });
  }

  // A second list has the sessions whose no_ack consumers hold the drain.
  void set_busy_no_ack(uint64_t session_id, bool is_busy) {
    const std::lock_guard lock(mutex_);
    if (is_busy) {
      busy_no_ack_.insert(session_id);
    } else {
      busy_no_ack_.erase(session_id);
    }
  }
  bool has_busy_no_ack() const {
    const std::lock_guard lock(mutex_);
    return !busy_no_ack_.empty();
  }

 private:
  mutable std::mutex mutex_;
  std::map<uint64_t, Queues> sessions_;
  std::set<uint64_t> busy_no_ack_;
};

}  // namespace bellhop

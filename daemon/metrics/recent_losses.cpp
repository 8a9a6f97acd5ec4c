#include "daemon/metrics/recent_losses.h"

namespace bellhop {

RecentLosses::Loss& RecentLosses::add_to(Losses& losses, LossKind kind, std::string queue,
                                         std::string_view reason, Clock::time_point now) {
  if (losses.size() >= queues_max && !losses.contains({kind, queue})) {
    std::erase_if(losses, [now](const auto& each) { return now - each.second.latest > shown_for; });
    if (losses.size() >= queues_max) queue.clear();
  }
  Loss& loss = losses[{kind, queue}];
  if (now - loss.latest > shown_for) loss = {};
  loss.kind = kind;
  loss.queue = std::move(queue);
  loss.count++;
  loss.latest = now;
  loss.reason = reason.substr(0, reason_bytes_max);
  return loss;
}

void RecentLosses::add(LossKind kind, std::string queue, std::string_view reason, Clock::time_point now) {
  const std::lock_guard lock(mutex_);
  add_to(losses_, kind, std::move(queue), reason, now);
}

void RecentLosses::add_publish(std::string_view reason, bool lacks_confirms, Clock::time_point now) {
  const std::lock_guard lock(mutex_);
  add_to(losses_, LossKind::publish, {}, reason, now).without_confirms += lacks_confirms ? 1 : 0;
}

std::vector<RecentLosses::Loss> RecentLosses::current(Clock::time_point now) const {
  const std::lock_guard lock(mutex_);
  std::vector<Loss> recent;
  for (const auto& [key, loss] : losses_) {
    if (now - loss.latest <= shown_for) recent.push_back(loss);
  }
  return recent;
}

}  // namespace bellhop

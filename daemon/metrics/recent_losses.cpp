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

void RecentLosses::add_rejected_run(std::string queue, std::string_view reason,
                                    std::optional<std::string> dead_letter_exchange) {
  const std::lock_guard lock(mutex_);
  add_to(losses_, LossKind::rejected_run, std::move(queue), reason, Clock::now()).dead_letter_exchange =
      std::move(dead_letter_exchange);
}

void RecentLosses::add_ended_run(const RunAtStep& place, const std::string& queue, Clock::time_point now) {
  const std::lock_guard lock(mutex_);
  open_runs_.add(place, queue, now);
  close_old_runs(now);
}

void RecentLosses::went_on(const RunAtStep& place, Clock::time_point now) {
  const std::lock_guard lock(mutex_);
  if (const auto run = open_runs_.take(place); run && queues_with_late_hops_.size() < queues_max)
    queues_with_late_hops_.insert(run->queue);
  close_old_runs(now);
}

void RecentLosses::close_old_runs(Clock::time_point now) {
  const auto& open = open_runs_.all();
  while (open.size() > open_runs_max || (!open.empty() && now - open.front().ended_at > shown_for)) {
    const OpenRuns::Run oldest = open_runs_.take_oldest();
    add_to(losses_, LossKind::ended_run, oldest.queue, {}, oldest.ended_at);
  }
}

std::vector<RecentLosses::Loss> RecentLosses::current(Clock::time_point now) const {
  const std::lock_guard lock(mutex_);
  Losses all = losses_;
  for (const OpenRuns::Run& run : open_runs_.all()) {
    if (now - run.ended_at >= late_hop_wait || !queues_with_late_hops_.contains(run.queue))
      add_to(all, LossKind::ended_run, run.queue, {}, run.ended_at);
  }
  std::vector<Loss> recent;
  for (const auto& [key, loss] : all) {
    if (now - loss.latest <= shown_for) recent.push_back(loss);
  }
  return recent;
}

}  // namespace bellhop

#include "daemon/metrics/recent_losses.h"

#include <algorithm>

namespace bellhop {

namespace {

size_t hash_of_run(const RecentLosses::RunAtStep& place) {
  // A delivery's record keeps only the start of a long id.
  return std::hash<std::string>{}(std::string(place.pipeline) + '\0' + std::string(place.step) + '\0' +
                                  std::string(place.run.substr(0, UINT8_MAX)));
}

}  // namespace

size_t RecentLosses::slot_of(std::string_view pipeline, std::string_view step) {
  const std::hash<std::string_view> hash;
  return (31 * hash(pipeline) + hash(step)) % step_slots;
}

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
  const size_t hash = hash_of_run(place);
  const std::lock_guard lock(mutex_);
  const size_t slot = slot_of(place.pipeline, place.step);
  open_run_at_.emplace(hash, open_runs_.insert(open_runs_.end(), {hash, slot, queue, now}));
  ++open_counts_[slot];
  close_old_runs(now);
}

void RecentLosses::went_on(const RunAtStep& place, Clock::time_point now) {
  const size_t hash = hash_of_run(place);
  const std::lock_guard lock(mutex_);
  if (const auto found = open_run_at_.find(hash); found != open_run_at_.end()) {
    if (queues_with_late_hops_.size() < queues_max) queues_with_late_hops_.insert(found->second->queue);
    --open_counts_[found->second->slot];
    open_runs_.erase(found->second);
    open_run_at_.erase(found);
  }
  close_old_runs(now);
}

void RecentLosses::close_old_runs(Clock::time_point now) {
  while (open_runs_.size() > open_runs_max ||
         (!open_runs_.empty() && now - open_runs_.front().ended_at > shown_for)) {
    const auto oldest = open_runs_.begin();
    add_to(losses_, LossKind::ended_run, oldest->queue, {}, oldest->ended_at);
    const auto [first, last] = open_run_at_.equal_range(oldest->hash);
    open_run_at_.erase(
        std::find_if(first, last, [oldest](const auto& each) { return each.second == oldest; }));
    --open_counts_[oldest->slot];
    open_runs_.pop_front();
  }
  has_open_runs_ = !open_runs_.empty();
}

std::vector<RecentLosses::Loss> RecentLosses::current(Clock::time_point now) const {
  const std::lock_guard lock(mutex_);
  Losses all = losses_;
  for (const OpenRun& run : open_runs_) {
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

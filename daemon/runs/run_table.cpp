#include "daemon/runs/run_table.h"

#include <utility>

namespace bellhop {

namespace {

constexpr size_t gone_places = 524'287;  // a prime, so that a share of the buckets uses them all
constexpr size_t run_overhead_bytes = 256;

size_t text_bytes_of(const proto::RunEvent& event) {
  return 64 + event.run.size() + event.pipeline.size() + event.service.size() + event.message_id.size() +
         event.step.size() + event.next.size() + event.queue.size() + event.reason.size() +
         event.new_run.size() + event.correlation_id.size() +
         (event.stores ? event.stores->capacity() * sizeof(proto::PayloadStore) : 0);
}

}  // namespace

bool RunTable::add(proto::RunEvent event) {
  const uint64_t hash = hash_of(event.run);
  if (!gone_.empty() && gone_[hash % gone_places] == hash) return true;
  const auto [entry, is_new] = runs_.try_emplace(event.run);
  Run& run = entry->second;
  if (run.events.size() == run_events_max) {
    run.is_cut = true;
    return true;
  }
  run.has_end = run.has_end || (event.outcome == proto::RunOutcome::end && !event.is_undoing);
  if (run.has_end && !std::exchange(run.is_queued, true)) ended_.push_back(event.run);
  size_t bytes = text_bytes_of(event) + (is_new ? run_overhead_bytes : 0);
  const size_t capacity = run.events.capacity();
  run.events.push_back(std::move(event));
  bytes += (run.events.capacity() - capacity) * sizeof(proto::RunEvent);
  run.bytes += bytes;
  bytes_ += bytes;
  while (bytes_ > bytes_max_ && !ended_.empty()) let_go_oldest();
  return bytes_ <= bytes_max_;
}

// A run with a gap stays: the missing events may still come, from a slower sidecar.
void RunTable::let_go_oldest() {
  const auto entry = runs_.find(ended_.front());
  ended_.pop_front();
  if (entry == runs_.end()) return;
  Run& run = entry->second;
  run.is_queued = false;
  RunSummary summary = history_of(run.events, run.is_cut).summary;
  if (summary.state != RunState::finished) return;
  gone_.resize(gone_places);
  const uint64_t hash = hash_of(entry->first);
  gone_[hash % gone_places] = hash;
  bytes_ -= run.bytes;
  runs_.erase(entry);
  let_go_(std::move(summary));
}

bool RunTable::let_go_of(const std::function<bool(const std::string& run)>& is_whole,
                         const std::function<bool(const RunSummary&)>& stays) {
  std::erase_if(runs_, [&](const auto& entry) {
    if (!is_whole(entry.first)) return false;
    RunSummary summary = history_of(entry.second.events, entry.second.is_cut).summary;
    if (stays(summary)) return false;
    bytes_ -= entry.second.bytes;
    let_go_(std::move(summary));
    return true;
  });
  return bytes_ <= bytes_max_ - bytes_max_ / 4;
}

void RunTable::forget_from(size_t bucket) {
  std::erase_if(runs_, [this, bucket](const auto& entry) {
    if (bucket_of(entry.first) < bucket) return false;
    bytes_ -= entry.second.bytes;
    return true;
  });
}

std::optional<RunSummary> RunTable::summary_of(const std::string& run) const {
  const auto entry = runs_.find(run);
  if (entry == runs_.end()) return std::nullopt;
  return history_of(entry->second.events, entry->second.is_cut).summary;
}

void RunTable::for_each(const Each& each) const {
  for (const auto& [id, run] : runs_) each(history_of(run.events, run.is_cut).summary);
}

}  // namespace bellhop

#include "daemon/metrics/open_runs.h"

#include <algorithm>
#include <utility>

namespace bellhop {

namespace {

size_t hash_of_run(const RunAtStep& place) {
  // A delivery's record keeps only the start of a long id.
  return std::hash<std::string>{}(std::string(place.pipeline) + '\0' + std::string(place.step) + '\0' +
                                  std::string(place.run.substr(0, UINT8_MAX)));
}

}  // namespace

size_t OpenRuns::slot_of(std::string_view pipeline, std::string_view step) {
  const std::hash<std::string_view> hash;
  return (31 * hash(pipeline) + hash(step)) % step_slots;
}

void OpenRuns::add(const RunAtStep& place, const std::string& queue, Time ended_at) {
  const size_t hash = hash_of_run(place), slot = slot_of(place.pipeline, place.step);
  by_hash_.emplace(hash, runs_.insert(runs_.end(), {hash, slot, queue, ended_at}));
  ++counts_[slot];
}

std::optional<OpenRuns::Run> OpenRuns::take(const RunAtStep& place) {
  const auto found = by_hash_.find(hash_of_run(place));
  if (found == by_hash_.end()) return std::nullopt;
  return remove(found);
}

OpenRuns::Run OpenRuns::take_oldest() {
  const auto oldest = runs_.begin();
  const auto [first, last] = by_hash_.equal_range(oldest->hash);
  return remove(std::find_if(first, last, [oldest](const auto& each) { return each.second == oldest; }));
}

OpenRuns::Run OpenRuns::remove(Index::iterator entry) {
  Run run = std::move(*entry->second);
  --counts_[run.slot];
  runs_.erase(entry->second);
  by_hash_.erase(entry);
  return run;
}

}  // namespace bellhop

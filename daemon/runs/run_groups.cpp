#include "daemon/runs/run_groups.h"

#include <algorithm>
#include <utility>

#include "daemon/runs/run_table.h"

namespace bellhop {

namespace {

constexpr size_t run_groups_bytes_max = size_t{8} << 20, group_overhead_bytes = 200, bucket_totals_bytes = 80;

}  // namespace

void RunGroups::add(const RunSummary& run) {
  const size_t bucket = RunTable::bucket_of(run.run);
  const std::string title = group_title_of(run.reason);
  auto& by_bucket = groups_[{run.queue, title, run.state == RunState::undone}];
  if (by_bucket.empty()) bytes_ += group_overhead_bytes + run.queue.size() + title.size();
  if (!by_bucket.contains(bucket)) bytes_ += bucket_totals_bytes;
  by_bucket[bucket].add({1, run.size_bytes, run.last_ms, run.last_ms});
  ++runs_[bucket];
  if (bytes_ > run_groups_bytes_max) forget_smallest();
}

void RunGroups::forget_from(size_t bucket) {
  for (auto& [key, by_bucket] : groups_) by_bucket.erase(by_bucket.lower_bound(bucket), by_bucket.end());
  std::erase_if(groups_, [](const auto& group) { return group.second.empty(); });
  runs_.erase(runs_.lower_bound(bucket), runs_.end());
}

void RunGroups::add_largest_to(RunList& list, size_t groups_max) const {
  list.groups = largest_first();
  list.groups.resize(std::min(list.groups.size(), groups_max));
  for (const auto& [bucket, count] : runs_) list.ungrouped += count;
  for (const RunGroup& group : list.groups) list.ungrouped -= group.totals.count;
}

std::vector<RunGroup> RunGroups::largest_first() const {
  std::vector<RunGroup> sorted;
  for (const auto& [key, by_bucket] : groups_) {
    RunGroup group{std::get<0>(key), std::get<1>(key), std::get<2>(key), {}};
    for (const auto& [bucket, totals] : by_bucket) group.totals.add(totals);
    sorted.push_back(std::move(group));
  }
  std::ranges::stable_sort(sorted, std::ranges::greater{},
                           [](const RunGroup& group) { return group.totals.count; });
  return sorted;
}

void RunGroups::forget_smallest() {
  bytes_ = 0;
  for (const RunGroup& group : largest_first()) {
    const Key key{group.queue, group.reason, group.is_undone};
    if (bytes_ > run_groups_bytes_max / 2)
      groups_.erase(key);
    else
      bytes_ += group_overhead_bytes + group.queue.size() + group.reason.size() +
                groups_[key].size() * bucket_totals_bytes;
  }
}

}  // namespace bellhop

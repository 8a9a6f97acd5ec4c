// RunGroups: counts failed runs by queue and group, in bounded memory. When it is full it forgets its
// smallest groups, so a large one is found however late it begins. One thread.
#pragma once

#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "daemon/runs/run_queries.h"

namespace bellhop {

class RunGroups {
 public:
  void add(const RunSummary& run);
  // Forgets the runs of this bucket (RunTable) and those above it.
  void forget_from(size_t bucket);
  // Sets the list's `groups` and `ungrouped`.
  void add_largest_to(RunList& list, size_t groups_max) const;

 private:
  using Key = std::tuple<std::string, std::string, bool>;  // as RunGroup begins

  std::vector<RunGroup> largest_first() const;
  void forget_smallest();

  std::map<Key, std::map<size_t, GroupTotals>> groups_;  // by bucket
  std::map<size_t, uint64_t> runs_;                      // by bucket, with those of forgotten groups
  size_t bytes_ = 0;
};

}  // namespace bellhop

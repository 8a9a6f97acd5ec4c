// RunTable: collects events by their run, in bounded memory. When it is full it first lets go of runs that
// finished without a gap, the oldest first. Any other may go on, so only its owner can say when it has all
// its events. If the rest alone fills it, its owner has to read the stream once for each share of the runs: a
// run's *bucket* follows from its id. One thread.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "daemon/runs/run_history.h"

namespace bellhop {

class RunTable {
 public:
  static constexpr size_t buckets = 1024;
  static constexpr size_t run_events_max = 2000;  // of one run; it has a gap beyond that
  using Each = std::function<void(RunSummary)>;

  // `let_go` gets the runs that make room. Their later events, which are those of duplicates, are ignored.
  RunTable(size_t bytes_max, Each let_go) : bytes_max_(bytes_max), let_go_(std::move(let_go)) {}

  static uint64_t hash_of(std::string_view run) { return std::hash<std::string_view>()(run); }
  static size_t bucket_of(std::string_view run) { return hash_of(run) % buckets; }
  // False: it is full all the same. The event is in it.
  bool add(proto::RunEvent event);
  // Lets go of the runs that have no more events to come, unless they are to `stay`. False: that has not
  // freed a quarter of it.
  bool let_go_of(const std::function<bool(const std::string& run)>& is_whole,
                 const std::function<bool(const RunSummary&)>& stays);
  // Forgets the runs of this bucket and those above it.
  void forget_from(size_t bucket);

  std::optional<RunSummary> summary_of(const std::string& run) const;
  void for_each(const Each& each) const;

 private:
  struct Run {
    std::vector<proto::RunEvent> events;
    size_t bytes = 0;
    bool has_end = false, is_queued = false, is_cut = false;
  };
  void let_go_oldest();

  const size_t bytes_max_;
  const Each let_go_;
  std::unordered_map<std::string, Run> runs_;
  size_t bytes_ = 0;
  std::deque<std::string> ended_;  // in the order of their ends
  std::vector<uint64_t> gone_;  // hashes of runs that were let go; a newer one may take an older one's place
};

}  // namespace bellhop

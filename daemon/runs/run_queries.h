// The questions that `bellhop runs` and the page ask of the stream bellhop.runs. There is no index: each
// reads the stream, from a time if it has one, in bounded memory. They block, and make a connection of their
// own.
//
// A listing normally reads the stream at most twice. It reads more often beyond two million runs, or about
// 50,000 runs in progress at once.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "daemon/broker/existing.h"
#include "daemon/runs/event_source.h"
#include "daemon/runs/reason_groups.h"
#include "daemon/runs/run_history.h"

namespace bellhop {

struct RunFilter {
  std::string pipeline;             // empty: any
  std::optional<int64_t> since_ms;  // runs with an event since then
  // With several of these three, a run needs to match only one.
  bool failed = false;
  bool ended = false;                // RunState::ended
  std::optional<uint64_t> stuck_ms;  // under way, and due at a worker for so long
  size_t limit = 100;
  size_t groups_max = 0;  // of RunList::groups
  // False: the beginnings of runs are not looked for long before `since_ms`, so such runs show a gap.
  bool reads_back = true;
  size_t memory_bytes = size_t{48} << 20;  // for events; half as much again for skimming

  bool matches(const RunSummary& run, int64_t now_ms) const;
};

// Runs that have stopped in one queue with one group title.
struct RunGroup {
  std::string queue;  // empty: in none that bellhop knows
  std::string reason;
  bool is_undone = false;
  GroupTotals totals;
};

struct RunList {
  std::vector<RunGroup> groups;  // the largest among the failed runs that match, in that order
  uint64_t ungrouped = 0;        // runs of the other groups
  std::vector<RunSummary> runs;  // the `limit` latest that match, by their last event, the oldest first
  uint64_t matched = 0;
  std::array<uint64_t, run_state_count> by_state{};  // of those that match
  StreamNotes notes;
};

struct FoundRun {
  std::optional<RunHistory> history;
  std::optional<QueueCounts> counts;  // of the queue that has its message, now
  StreamNotes notes;
};

Result<RunList> list_runs(const RunSource& source, const RunFilter& filter);
// With `since_ms`, earlier events are read only if the run is found without its start.
Result<FoundRun> find_run(const RunSource& source, const std::string& run,
                          std::optional<int64_t> since_ms = {});

// The runs that have this id, or a message with it as message or correlation id: the 20 latest, in the order
// of their first such event. If there is none, it waits for one while `waits` returns true.
Result<std::vector<std::string>> runs_named(const RunSource& source, const std::string& id,
                                            std::optional<int64_t> since_ms,
                                            const std::function<bool()>& waits = {});

// Gives the list, and then each run that changes, or becomes stuck, and matches. `goes_on` is called several
// times a second.
Result<void> follow_runs(const RunSource& source, const RunFilter& filter,
                         const std::function<void(const RunList&)>& listed,
                         const std::function<void(const RunSummary&)>& changed,
                         const std::function<bool(const StreamNotes&)>& goes_on);
// Gives the run now and after each change, until `found` or `waits` returns false.
Result<void> follow_run(const RunSource& source, const std::string& run, std::optional<int64_t> since_ms,
                        const std::function<bool(const FoundRun&)>& found,
                        const std::function<bool()>& waits = {});

}  // namespace bellhop

// Finds the runs that some ids name, in the stream bellhop.runs. However many ids there are, it reads the
// stream once, and once more for the runs' states. It blocks, and makes a connection of its own.
//
// 1. A run's own id names only that run. Any other id names each run that has it as a message id or a
//    correlation id.
// 2. A run that `replay --step` has started again and its successor are one *job*, since either may refer to
//    the other's payloads. An id names whole jobs.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "daemon/runs/event_source.h"
#include "daemon/runs/run_history.h"

namespace bellhop {

using JobRuns = std::vector<std::string>;  // ids, the first run first

// What a run's events say about the places of its data, and about whose it is.
struct RunRecord {
  RunSummary summary;
  std::vector<proto::PayloadStore> stores = {};
  std::set<std::string> start_ids = {};  // the message ids and correlation ids of its starts
  bool is_shared = false;                // a publisher gave its id to several messages
  bool has_silent_start = false, has_silent_event = false;  // which does not name its stores
  bool has_inline_body = false;
  bool starts_with_foreign_key = false;
};

struct NamedRuns {
  std::map<std::string, std::vector<JobRuns>> jobs;  // by the id that names them; it lacks unknown ids
  std::map<std::string, RunRecord> records;          // by run, if summaries were asked for
  std::set<std::string> correlation_ids;             // those of the ids that an event has as such
  std::optional<int64_t> first_event_ms;             // of the whole stream; nothing: it has no event
  bool is_truncated = false;                         // the broker has dropped earlier events
};

enum class WithSummaries : uint8_t { no, yes };
Result<NamedRuns> find_named_runs(const RunSource& source, const std::vector<std::string>& ids,
                                  WithSummaries with_summaries);

}  // namespace bellhop

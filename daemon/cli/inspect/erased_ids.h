// Which runs `bellhop erase` takes for an id, and what their histories cannot rule out afterwards. Pure.
//
// 1. Without --all, an id selects a job only if it is the id of one of its runs, or if the job's start has
// it.
//    Any other id may be that of one part of a run which a worker has split.
// 2. Finding nothing proves that nothing is left only if each run has ended, has no gap and no second branch,
//    and all its events name their stores.
// 3. A restarted run may start with its predecessor's payload. That key is foreign to the run, but not to the
// job.
#pragma once

#include <string>
#include <vector>

#include "config/config.h"
#include "daemon/runs/named_runs.h"

namespace bellhop {

struct ErasedId {
  std::string id;
  std::vector<std::string> runs = {};  // empty: it is refused
  std::string refusal = {};
};

ErasedId choose_runs(const std::string& id, const NamedRuns& named, bool takes_all, bool is_forced);

// Null: the stream does not have the run.
const RunRecord* record_of_run(const std::string& run, const NamedRuns& named);
// Rule 2. Completes "run X ...". Empty: the history shows all stores that the run has used.
std::string why_history_is_unsure(const RunRecord* record);
// The stores in which the id's runs have payloads that no listing finds.
std::vector<std::string> stores_with_foreign_keys(const ErasedId& erased, const NamedRuns& named);
// "the stream bellhop.runs reaches back to ...".
std::string reach_of_stream(const NamedRuns& named);
// The stream has dropped events of runs whose payloads a store may still have.
bool stores_outlast_stream(const config::Config& config, const NamedRuns& named, int64_t now_ms);
// Those of the manual's exceptions (docs/security.md, "Erasing a payload") to which these runs give cause.
std::vector<std::string> exceptions_of(const std::vector<ErasedId>& ids, const NamedRuns& named,
                                       const config::Config& config);

}  // namespace bellhop

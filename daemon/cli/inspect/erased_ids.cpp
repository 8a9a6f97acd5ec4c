#include "daemon/cli/inspect/erased_ids.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "daemon/cli/inspect/run_lookup.h"
#include "daemon/cli/inspect/words.h"

namespace bellhop {

namespace {

// Rule 1. Precondition: the id names one job, which has these runs.
std::string why_id_needs_all(const std::string& id, const std::vector<std::string>& runs,
                             const NamedRuns& named) {
  for (const std::string& run : runs) {
    if (const RunRecord* const record = record_of_run(run, named);
        run != id && record != nullptr && record->is_shared)
      return fmt::format("other messages share its run {}: add --all to erase them too", run);
  }
  const RunRecord* const first = record_of_run(runs.front(), named);
  if (std::ranges::contains(runs, id) || (first != nullptr && first->start_ids.contains(id))) return {};
  return (first == nullptr || first->start_ids.empty()
              ? "the stream lacks the start of its run " + runs.front()
              : "its run " + runs.front() + " began with another id") +
         ", so the run may have other messages' data too: to erase the whole run, give its id or add --all";
}

bool is_restart(const std::string& run, const std::string& id, const NamedRuns& named) {
  const auto found = named.jobs.find(id);
  return found != named.jobs.end() && std::ranges::any_of(found->second, [&run](const JobRuns& job) {
           return job.front() != run && std::ranges::contains(job, run);
         });
}

}  // namespace

const RunRecord* record_of_run(const std::string& run, const NamedRuns& named) {
  const auto found = named.records.find(run);
  return found != named.records.end() ? &found->second : nullptr;
}

ErasedId choose_runs(const std::string& id, const NamedRuns& named, bool takes_all, bool is_forced) {
  const auto refused = [&id](const std::string& why) {
    return ErasedId{id, {}, fmt::format("'{}' is not erased, because {}", id, why)};
  };
  auto runs = runs_meant_by(id, named, takes_all);
  if (!runs) return {id, {}, runs.error()};
  if (const std::string why = takes_all ? "" : why_id_needs_all(id, runs.value(), named); !why.empty())
    return refused(why);
  for (const std::string& run : runs.value()) {
    if (const RunRecord* const record = record_of_run(run, named);
        !is_forced && record != nullptr && record->summary.is_under_way())
      return refused(
          fmt::format("run {} is still {} at step '{}': wait for its end, or add --force, and erase it again "
                      "when it has stopped",
                      run, name_of(record->summary.state), record->summary.step));
  }
  return {id, std::move(runs.value())};
}

std::string why_history_is_unsure(const RunRecord* record) {
  if (record == nullptr) return "is not in the stream";
  const RunSummary& run = record->summary;
  if (record->has_silent_event || std::ranges::contains(record->stores, "", &proto::PayloadStore::name))
    return "has events that do not name its stores, as those up to release 0.14.0";
  if (run.has_gap) return "has a gap in its history";
  if (run.is_under_way()) return "is still under way";
  return run.duplicates != 0 || run.also_went_on || record->is_shared
             ? "has several branches, which may not all have ended"
             : "";
}

std::vector<std::string> stores_with_foreign_keys(const ErasedId& erased, const NamedRuns& named) {
  std::set<std::string> names;
  for (const std::string& run : erased.runs) {
    const RunRecord* const record = record_of_run(run, named);
    if (record == nullptr) continue;
    if ((record->starts_with_foreign_key || record->has_silent_start) && is_restart(run, erased.id, named))
      continue;
    for (const proto::PayloadStore& store : record->stores) {
      if (store.is_foreign) names.insert(store.name);
    }
  }
  return {names.begin(), names.end()};
}

std::string reach_of_stream(const NamedRuns& named) {
  return named.first_event_ms
             ? "the stream bellhop.runs reaches back to " + utc_in_words(*named.first_event_ms / 1000)
             : "the stream bellhop.runs has no events";
}

bool stores_outlast_stream(const config::Config& config, const NamedRuns& named, int64_t now_ms) {
  const auto reach_ms =
      static_cast<uint64_t>(std::max<int64_t>(now_ms - named.first_event_ms.value_or(now_ms), 0));
  return named.is_truncated && std::ranges::any_of(config.stores, [reach_ms](const config::Store& store) {
           return store.retention_ms().value_or(UINT64_MAX) > reach_ms;
         });
}

std::vector<std::string> exceptions_of(const std::vector<ErasedId>& ids, const NamedRuns& named,
                                       const config::Config& config) {
  std::vector<const RunRecord*> records;
  bool has_unknown = false;
  for (const ErasedId& each : ids) {
    for (const std::string& run : each.runs) {
      if (const RunRecord* const record = record_of_run(run, named))
        records.push_back(record);
      else
        has_unknown = true;
    }
  }
  std::vector<std::string> all;
  const auto add = [&](const char* text, bool is_for_unknown, auto applies) {
    if ((is_for_unknown && has_unknown) ||
        std::ranges::any_of(records, [&applies](const RunRecord* each) { return applies(*each); }))
      all.emplace_back(text);
  };
  const auto answers = [&config](const RunRecord& run) {
    const auto found = std::ranges::find(config.pipelines, run.summary.pipeline, &config::Pipeline::name);
    return found == config.pipelines.end() || found->answers;
  };
  add("payloads in stores that this configuration lacks, and those stored before their run began or by a "
      "release before 0.14.0",
      true, [](const RunRecord& run) { return run.has_silent_event || run.summary.has_gap; });
  if (has_unknown)
    all.emplace_back(
        "without `track: true`, or once the stream has forgotten a run: its restarts, and what it stores "
        "later");
  add("what a run that is under way, or one of its branches, stores later", false,
      [](const RunRecord& run) { return run.summary.is_under_way() || run.summary.duplicates != 0; });
  add("the answer in the caller's reply queue, or in that queue's .parked queue",
      std::ranges::any_of(config.pipelines, &config::Pipeline::answers), answers);
  add("a message that has left the pipeline for another queue", false, [](const RunRecord& run) {
    return run.summary.state == RunState::failed || run.summary.state == RunState::moved;
  });
  add("small bodies that remain in the broker's own files", true,
      [](const RunRecord& run) { return run.has_inline_body || run.has_silent_event; });
  add("copies in a spool", config.spool.has_value(),
      [&config](const RunRecord&) { return config.spool.has_value(); });
  add("the ids and reasons in the stream bellhop.runs, in logs and in traces", false,
      [](const RunRecord&) { return true; });
  return all;
}

}  // namespace bellhop

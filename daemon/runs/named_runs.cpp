#include "daemon/runs/named_runs.h"

#include <algorithm>
#include <set>

#include "daemon/runs/run_table.h"

namespace bellhop {

namespace {

class Restarts {
 public:
  void add(const proto::RunEvent& event) {
    if (event.outcome != proto::RunOutcome::restart || event.new_run.empty()) return;
    if (predecessors_.emplace(event.new_run, event.run).second) successors_.emplace(event.run, event.new_run);
  }

  // A replay that was killed and repeated gives a run two successors. Anybody may write events, so they may
  // also form a circle.
  JobRuns job_of(std::string run) const {
    for (std::set<std::string> seen; seen.insert(run).second && predecessors_.contains(run);)
      run = predecessors_.at(run);
    JobRuns job{run};
    for (size_t at = 0; at < job.size(); ++at) {
      for (auto [each, end] = successors_.equal_range(job[at]); each != end; ++each) {
        if (each->second != run) job.push_back(each->second);
      }
    }
    return job;
  }

 private:
  std::map<std::string, std::string> predecessors_;
  std::multimap<std::string, std::string> successors_;
};

RunRecord record_of(std::vector<proto::RunEvent> events) {
  RunRecord record;
  std::set<std::string> first_message_ids, first_correlation_ids;
  for (const proto::RunEvent& event : events) {
    const bool is_start = event.outcome == proto::RunOutcome::start;
    // A message that was published past bellhop has no start.
    if ((is_start || (event.position == 0 && !event.is_undoing)) && !event.message_id.empty())
      first_message_ids.insert(event.message_id);
    if (is_start) {
      first_correlation_ids.insert(event.correlation_id);
      record.start_ids.insert({event.message_id, event.correlation_id});
    }
    if (!event.stores) {
      record.has_silent_event = true;
      record.has_silent_start |= is_start;
      continue;
    }
    record.has_inline_body |= event.stores->empty() && event.size_bytes != 0U;
    for (const proto::PayloadStore& store : *event.stores) {
      if (!std::ranges::contains(record.stores, store)) record.stores.push_back(store);
      record.starts_with_foreign_key |= is_start && store.is_foreign;
    }
  }
  record.is_shared = first_message_ids.size() > 1 || first_correlation_ids.size() > 1;
  const bool is_cut = events.size() == RunTable::run_events_max;
  record.summary = history_of(std::move(events), is_cut).summary;
  return record;
}

Result<void> add_records(EventSource& events, NamedRuns& named) {
  std::map<std::string, std::vector<proto::RunEvent>, std::less<>> events_of;
  for (const auto& [id, jobs] : named.jobs) {
    for (const JobRuns& job : jobs) {
      for (const std::string& run : job) events_of[run];
    }
  }
  const auto add = [&events_of](proto::RunEvent event) {
    std::vector<proto::RunEvent>& own = events_of[event.run];
    if (own.size() < RunTable::run_events_max) own.push_back(std::move(event));
  };
  auto read = events.read({}, [&events_of](std::string_view run) { return events_of.contains(run); }, add);
  for (auto& [run, own] : events_of) {
    if (!own.empty()) named.records.emplace(run, record_of(std::move(own)));
  }
  return read;
}

}  // namespace

Result<NamedRuns> find_named_runs(const RunSource& source, const std::vector<std::string>& ids,
                                  WithSummaries with_summaries) {
  EventSource events(source);
  if (auto end = events.find_end(); !end) return Error{end.error()};
  std::map<std::string, std::set<std::string>> runs_of;
  for (const std::string& id : ids) runs_of[id];
  Restarts restarts;
  NamedRuns named;
  const auto add = [&runs_of, &restarts, &named](const proto::RunEvent& event) {
    restarts.add(event);
    if (!named.first_event_ms) named.first_event_ms = event.time_ms;
    if (!event.correlation_id.empty() && runs_of.contains(event.correlation_id))
      named.correlation_ids.insert(event.correlation_id);
    for (const std::string* const id : {&event.run, &event.message_id, &event.correlation_id}) {
      if (const auto found = runs_of.find(*id); found != runs_of.end()) found->second.insert(event.run);
    }
  };
  const auto wants_all = [](std::string_view) { return true; };
  if (auto read = events.read({}, wants_all, add); !read) return Error{read.error()};
  named.is_truncated = events.is_truncated();
  for (const auto& [id, runs] : runs_of) {
    std::set<JobRuns> jobs;
    for (const std::string& run : runs) {
      if (run == id || !runs.contains(id)) jobs.insert(restarts.job_of(run));
    }
    if (!jobs.empty()) named.jobs[id].assign(jobs.begin(), jobs.end());
  }
  if (with_summaries == WithSummaries::no || named.jobs.empty()) return named;
  if (auto read = add_records(events, named); !read) return Error{read.error()};
  return named;
}

}  // namespace bellhop

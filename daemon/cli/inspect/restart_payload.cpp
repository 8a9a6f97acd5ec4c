#include "daemon/cli/inspect/restart_payload.h"

#include <algorithm>

#include "config/queue_plan.h"
#include "daemon/base/problem_lines.h"
#include "daemon/claims/key_prefix.h"
#include "daemon/cli/inspect/run_lookup.h"
#include "daemon/cli/inspect/run_payloads.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/header_names.h"
#include "proto/routing_slip.h"

namespace bellhop {

namespace {

// The id may also be another run's message id, and that run's job does not count.
JobRuns job_of(const std::string& run, const NamedRuns& named) {
  const auto found = named.jobs.find(run);
  if (found == named.jobs.end() || !std::ranges::contains(found->second.front(), run)) return {run};
  return found->second.front();
}

}  // namespace

std::string step_that_changes_payload(const MessageView& message, const std::string& step,
                                      const config::Pipeline& pipeline, const config::Config& config) {
  const auto steps = proto::split_route(header_text(message.fields(), failed_route_header));
  const auto failed = std::ranges::find(steps, header_text(message.fields(), failed_step_header));
  for (auto each = std::find(steps.begin(), failed, step); each != failed; ++each) {
    if (pipeline.find_step(*each) == nullptr ||
        config::plan_of_step(pipeline, *each, config.queues).payload == config::PayloadMode::change)
      return *each;
  }
  return {};
}

Result<Claim> claim_of_stored(const std::string& key, ObjectSearch& search) {
  const WantedObject wanted{key, {}};
  const FoundObject found = search.find({wanted}).front();
  if (!found.is_there()) return Error{"no store has it: " + found.look.reason};
  const FetchResult fetched = search.fetch(found, wanted);
  if (fetched.object == nullptr) return Error{fetched.failure.reason};
  const StoreBackend& store = *found.store->backend;
  Claim claim{store.name(), key, fetched.object->size_bytes(), fetched.xxh128,
              found.look.written_at_s.value_or(0) * 1000};
  claim.place = store.place_id();
  return claim;
}

Result<void> check_payload_of_job(const std::string& key, const MessageView& message,
                                  const config::Config& config, const std::string& vhost) {
  const std::string run(header_text(message.fields(), proto::slip_id_header));
  const std::string prefix = key_prefix_of(proto::object_name(key));
  const std::string refusal = "--payload: " + key + " is no payload of run " + run;
  if (prefix.empty()) return Error{refusal};
  if (prefix == key_prefix_of_run(run) || (message.claim() && message.claim()->key.starts_with(prefix)))
    return {};
  const auto named = look_up_runs(config, vhost, {run}, WithSummaries::no, nullptr);
  if (!named) return Error{refusal + ", and its earlier runs are unknown: " + named.error()};
  const JobRuns job = job_of(run, named.value());
  if (std::ranges::contains(job, prefix, key_prefix_of_run)) return {};
  return Error{refusal + (job.size() > 1
                              ? ", nor of a run that it was restarted from"
                              : ", and no restart of an earlier run is on record, which needs `track: true`. "
                                "Give the payload with --body FILE instead")};
}

void print_payloads_of_jobs(const std::vector<std::string>& runs, const config::Config& config,
                            const std::string& vhost, std::ostream& out) {
  if (runs.empty()) return;
  const auto named = look_up_runs(config, vhost, runs, WithSummaries::no, nullptr);
  std::vector<std::string> all;
  for (const std::string& run : runs) all.append_range(named ? job_of(run, named.value()) : JobRuns{run});
  RunPayloads payloads(all, nullptr);
  for (const config::Store& store : config.stores) payloads.list(store);
  for (const std::string& run : all) out << payloads_text(run, payloads.of_run(run));
  if (!named) print_problem(out, "the payloads of earlier runs are not listed: " + named.error());
  for (const std::string& problem : payloads.problems()) print_problem(out, problem);
}

}  // namespace bellhop

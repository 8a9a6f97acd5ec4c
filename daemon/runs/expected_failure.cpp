#include "daemon/runs/expected_failure.h"

#include <fmt/format.h>

#include "config/config.h"

namespace bellhop {

std::optional<TrialResult> check_expected_failure(const RunHistory& history, const std::string& step) {
  using proto::RunOutcome;
  const RunSummary& run = history.summary;
  // The broker's own dead-lettering leaves no event.
  const std::string* reason =
      run.state == RunState::dead_lettered && run.step == step ? &run.reason : nullptr;
  size_t passed_rejects = 0;
  // Duplicates count too: a run that failed and also went on has passed the step.
  for (const RunEntry& entry : history.entries) {
    const proto::RunEvent& event = entry.event;
    if (event.outcome == RunOutcome::failure && event.reason == proto::returned_start_reason)
      return TrialResult{false, "the run never started: " + event.reason};
    if (event.step != step || event.is_removal()) continue;
    if (event.outcome == RunOutcome::hop || event.outcome == RunOutcome::end ||
        event.outcome == RunOutcome::ack)
      return TrialResult{false, fmt::format("the run passed step '{}': its worker reported success", step)};
    if (event.outcome == RunOutcome::failure && event.queue.empty())
      passed_rejects++;
    else if (event.outcome == RunOutcome::failure || event.outcome == RunOutcome::undo)
      reason = &event.reason;
  }
  if (reason != nullptr)
    return TrialResult{true,
                       fmt::format("the run failed for good at step '{}', as expected: {}", step, *reason)};
  // The queue's own dead-letter exchange may be a delay loop, which brings the run back.
  if (passed_rejects > 1) return std::nullopt;
  if (passed_rejects == 1 && run.state == RunState::failed)
    return TrialResult{true, fmt::format("the run was rejected at step '{}', and has not come back", step),
                       true};
  // Sidecars send their events independently, so the missing one may still come.
  if (run.has_gap) return std::nullopt;
  if (!run.failed_step.empty() && !step.ends_with(config::undo_suffix))
    return TrialResult{false, fmt::format("the run failed at step '{}', not at '{}'", run.failed_step, step)};
  if (run.is_under_way()) return std::nullopt;
  return TrialResult{false, fmt::format("the run did not fail at step '{}': it stopped as {} at '{}'", step,
                                        name_of(run.state), run.step)};
}

std::optional<TrialResult> check_expected_success(const RunHistory& history) {
  const RunSummary& run = history.summary;
  if (run.state == RunState::finished || run.state == RunState::incomplete)
    return TrialResult{true, "the run finished, as expected"};
  if (run.reason == proto::returned_start_reason && run.state == RunState::failed)
    return TrialResult{false, "the run never started: " + run.reason};
  const std::string reason = run.reason.empty() ? "" : ": " + run.reason;
  if (!run.failed_step.empty())
    return TrialResult{false, fmt::format("the run failed at step '{}'{}", run.failed_step, reason)};
  if (run.is_under_way()) return std::nullopt;
  // A hop may follow its ack, and a delay loop brings a rejected run back.
  const bool may_go_on = run.state == RunState::ended || run.state == RunState::failed;
  return TrialResult{
      false,
      fmt::format("the run did not finish: it stopped as {} at '{}'{}", name_of(run.state), run.step, reason),
      may_go_on};
}

}  // namespace bellhop

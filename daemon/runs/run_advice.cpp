#include "daemon/runs/run_advice.h"

#include <fmt/format.h>

#include <algorithm>

#include "config/queue_names.h"
#include "daemon/base/duration_text.h"
#include "daemon/base/shell_word.h"
#include "proto/routing_slip.h"

namespace bellhop {

namespace {

std::string replay_command(const RunSummary& run, const std::string& queue) {
  return fmt::format("bellhop replay {} --match {}", shell_word(queue),
                     shell_word(std::string(proto::slip_id_header) + "=" + run.run));
}

RunAdvice advice_under_way(const RunSummary& run, int64_t now_ms, std::optional<QueueCounts> counts) {
  const std::string undo = run.state == RunState::undoing ? "being undone: " : "";
  if (run.due_ms > std::max(now_ms, run.last_ms)) {
    return {fmt::format("{}attempt {} at step '{}' is due in {}", undo, run.attempt, run.step,
                        duration_text(static_cast<uint64_t>(run.due_ms - now_ms))),
            {}};
  }
  std::string now =
      fmt::format("{}in queue '{}' or with its worker, for {}", undo, run.queue,
                  duration_text(static_cast<uint64_t>(std::max<int64_t>(now_ms - run.due_ms, 0))));
  if (run.is_unconfirmed) now += ", if the broker took it: its start was not confirmed";
  if (counts && counts->messages != 0) {
    now += fmt::format(
        "; the queue has {} message{} and {} consumer{}", counts->messages, counts->messages == 1 ? "" : "s",
        counts->consumers == 0 ? "no" : std::to_string(counts->consumers), counts->consumers > 1 ? "s" : "");
  } else if (counts) {
    now +=
        "; nothing waits in the queue, so unless a worker has it, later events are missing or the broker "
        "dead-lettered it";
  }
  return {now, "bellhop pipelines"};
}

}  // namespace

RunAdvice advice_for(const RunSummary& run, int64_t now_ms, std::optional<QueueCounts> counts) {
  if (run.is_under_way()) return advice_under_way(run, now_ms, counts);
  if (!run.new_run.empty())
    return {"undone, and started again as run " + run.new_run, "bellhop runs " + shell_word(run.new_run)};
  const bool is_gone = counts && counts->messages == 0;
  const std::string place = is_gone
                                ? fmt::format("but queue '{}' is empty now: somebody has taken it", run.queue)
                                : fmt::format("in queue '{}'", run.queue);
  switch (run.state) {
    case RunState::dead_lettered:
    case RunState::parked:
      return {fmt::format("{} at step '{}', {}", name_of(run.state), run.step, place),
              is_gone ? "" : replay_command(run, run.queue)};
    case RunState::undone:
      return {"undone, " + place, is_gone ? "" : replay_command(run, run.queue) + " --step STEP"};
    case RunState::ended:
      return {
          fmt::format("ended at step '{}': its worker acknowledged it without a hop, so no later step ran",
                      run.step),
          {}};
    case RunState::discarded:
      return {fmt::format("discarded at step '{}'", run.step), {}};
    case RunState::moved:
      return {fmt::format("moved out of its pipeline at step '{}', by a replay", run.step), {}};
    case RunState::failed:
      return {
          fmt::format("failed at step '{}': the broker has dropped it, unless the step's queue has a "
                      "dead-letter exchange",
                      run.step),
          "bellhop peek " + shell_word(config::dead_letter_queue_of(
                                run.step_queue.empty() ? run.pipeline + "." + run.step : run.step_queue))};
    case RunState::incomplete:
      return {fmt::format("past its last step '{}', but its history has a gap", run.step), {}};
    default:
      return {fmt::format("finished with step '{}'", run.step), {}};
  }
}

}  // namespace bellhop

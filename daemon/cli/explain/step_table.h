// What becomes of a message at each step of a slip, for `explain`, `check` and the graph. Pure.
#pragma once

#include <string>
#include <vector>

#include "config/routing_table.h"

namespace bellhop {

struct StepRow {
  config::QueuePlan plan;
  // After a final failure: the steps that are undone, the latest first, and the queue where the run ends.
  // That is empty if the message is rejected to a queue whose dead-lettering bellhop does not know.
  std::vector<std::string> undoes;
  std::string ends_in;
};

// Of a queue by itself, or a step with nothing to undo.
StepRow row_of(config::QueuePlan plan);
// A row for each of `steps`, which are one slip's. The pipeline need not have them all.
std::vector<StepRow> step_rows(const config::Pipeline& pipeline, const std::vector<std::string>& steps,
                               const config::RoutingTable& routing);
// Of its steps as a new run meets them, with the retired ones in their places, and then of its undo steps.
std::vector<StepRow> all_step_rows(const config::Pipeline& pipeline, const config::RoutingTable& routing);

// "1s, 1m", or "none".
std::string delays_text(const std::vector<uint32_t>& delays_ms);
// "undo charge, then p.failed", the dead-letter queue, or "left to the broker".
std::string ending_text(const StepRow& row);
// Qualifies ending_text() for a queue without retries.
inline constexpr const char* requeue_caveat =
    "without `retry`, a nack with requeue comes back at once, and can loop for ever";
// The lines of a table, and of that caveat. It has the columns `payload` and `timeout` only if a step needs
// them.
std::vector<std::string> step_table(const std::vector<StepRow>& rows);

}  // namespace bellhop

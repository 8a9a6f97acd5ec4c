#include "daemon/cli/explain/step_table.h"

#include <algorithm>

#include "config/queue_names.h"
#include "config/units.h"
#include "daemon/base/printable.h"
#include "daemon/base/text_table.h"
#include "daemon/pipeline/undo.h"
#include "proto/text.h"

namespace bellhop {

namespace {

// The payload that its `advance` does not imply.
bool has_own_payload(const StepRow& row) {
  const bool is_ack = row.plan.advance == config::Advance::ack;
  return row.plan.payload != (is_ack ? config::PayloadMode::read : config::PayloadMode::change);
}

}  // namespace

StepRow row_of(config::QueuePlan plan) {
  const bool is_kept = !plan.retry_ms.empty() || plan.is_declared_with_dead_letters ||
                       plan.is_existing_queue || plan.is_undo_step;
  std::string ends_in = is_kept ? config::dead_letter_queue_of(plan.queue) : "";
  return {std::move(plan), {}, std::move(ends_in)};
}

std::vector<StepRow> step_rows(const config::Pipeline& pipeline, const std::vector<std::string>& steps,
                               const config::RoutingTable& routing) {
  std::vector<StepRow> rows;
  auto slip = proto::RoutingSlip::start_of(steps, "run");
  for (const std::string& step : steps) {
    const auto known = routing.plan_for_queue(pipeline.queue_of(step));
    config::QueuePlan plan = known != nullptr ? *known : config::QueuePlan();
    plan.step = step;
    plan.queue = pipeline.queue_of(step);
    StepRow& row = rows.emplace_back(row_of(std::move(plan)));
    if (!slip) continue;
    Buffer fields;
    slip.value().to_headers(fields);
    slip.value().advance();
    const auto undo = undo_of(fields, row.plan, routing, {}, "run");
    if (!undo || !undo.value()) continue;
    for (const std::string& each : undo.value()->steps) {
      if (each != config::failed_step) row.undoes.push_back(each.substr(0, each.rfind('.')));
    }
    row.ends_in = config::failed_queue_of(pipeline.name);
  }
  return rows;
}

std::vector<StepRow> all_step_rows(const config::Pipeline& pipeline, const config::RoutingTable& routing) {
  std::vector<StepRow> rows = step_rows(pipeline, pipeline.steps, routing);
  for (const StepRow& live : step_rows(pipeline, pipeline.active_steps(), routing))
    *std::ranges::find(rows, live.plan.step, [](const StepRow& row) { return row.plan.step; }) = live;
  const std::vector<std::string> undo_steps(pipeline.undo_steps.rbegin(), pipeline.undo_steps.rend());
  std::ranges::move(step_rows(pipeline, undo_steps, routing), std::back_inserter(rows));
  return rows;
}

std::string delays_text(const std::vector<uint32_t>& delays_ms) {
  return delays_ms.empty() ? "none" : joined(delays_ms, ", ", config::show_time);
}

std::string ending_text(const StepRow& row) {
  if (row.ends_in.empty()) return "left to the broker";
  return row.undoes.empty() ? row.ends_in : "undo " + joined(row.undoes, ", ") + ", then " + row.ends_in;
}

std::vector<std::string> step_table(const std::vector<StepRow>& rows) {
  const bool has_payload = std::ranges::any_of(rows, has_own_payload);
  const bool has_timeout =
      std::ranges::any_of(rows, [](const auto& row) { return row.plan.timeout_ms != 0; });
  std::vector<TableRow> table{{"step", "queue", "advance", "payload", "timeout", "retries", "then"}};
  for (const StepRow& row : rows) {
    const config::QueuePlan& plan = row.plan;
    table.push_back({printable_line(plan.step), printable_line(plan.queue),
                     config::show_advance(plan.advance), config::show_payload_mode(plan.payload),
                     plan.timeout_ms == 0 ? "none" : config::show_time(plan.timeout_ms),
                     delays_text(plan.retry_ms), printable_line(ending_text(row))});
  }
  Columns columns(Columns::Align::left);
  for (TableRow& row : table) {
    if (!has_timeout) row.erase(row.begin() + 4);
    if (!has_payload) row.erase(row.begin() + 3);
    columns.make_room(row);
  }
  std::vector<std::string> lines;
  for (const TableRow& row : table) lines.emplace_back(columns.line(row)).pop_back();
  std::vector<std::string> looping;
  for (const StepRow& row : rows) {
    if (row.plan.retry_ms.empty()) looping.push_back(printable_line(row.plan.step));
  }
  if (!looping.empty()) lines.push_back("at " + joined(looping, ", ") + ": " + requeue_caveat);
  return lines;
}

}  // namespace bellhop

#include "daemon/pipeline/undo.h"

#include <algorithm>

#include "config/plan_header.h"
#include "config/problems.h"
#include "config/units.h"
#include "daemon/pipeline/stamp.h"
#include "proto/itinerary.h"
#include "proto/stack_trace.h"

namespace bellhop {

namespace {

// The undo steps of those that ran, the latest first.
Result<std::vector<std::string>> steps_to_undo(const proto::RoutingSlip& slip, uint64_t start,
                                               const config::Pipeline* pipeline) {
  std::vector<std::string> steps;
  for (uint64_t end = slip.position(); end > start; --end) {
    const std::string& done = slip.steps()[end - 1];
    if (pipeline == nullptr || pipeline->find_step(done) == nullptr)
      return Error{"the finished step " + config::quoted(done) + " is no longer in the configuration"};
    if (const std::string* undo = pipeline->undo_step_of(done)) steps.push_back(*undo);
  }
  return steps;
}

}  // namespace

bool is_undo(Bytes header_fields) {
  return proto::find_field(header_fields, failed_step_header) && KnownFields(header_fields).is_undoing;
}

Result<std::optional<Undo>> undo_of(Bytes header_fields, const config::QueuePlan& plan,
                                    const config::RoutingTable& routing, std::string_view reason,
                                    std::string_view fresh_run_id) {
  if (!plan.may_start_undo || proto::itinerary_text(header_fields)) return std::optional<Undo>{};
  const auto slip = proto::RoutingSlip::from(header_fields, fresh_run_id);
  if (!slip || slip->current() != plan.step) return std::optional<Undo>{};
  const auto cannot = [reason](const std::string& why) {
    return Error{"cannot be undone: " + why +
                 (reason.empty() ? "" : "; it failed with: " + std::string(reason))};
  };
  const config::Pipeline* const pipeline = routing.pipeline(plan.pipeline);
  auto steps = steps_to_undo(*slip, route_start_of(header_fields, slip->run_id()), pipeline);
  if (!steps) return cannot(steps.error());
  if (steps.value().empty()) return std::optional<Undo>{};
  Undo undo{step_destination(*pipeline, steps.value().front()), steps.value(), slip->run_id(), {}};
  undo.steps.emplace_back(config::failed_step);
  const auto reversed = proto::RoutingSlip::start_of(undo.steps, undo.run_id);
  if (!reversed) return cannot(reversed.error());
  reversed.value().to_headers(undo.fields);
  if (const auto planned = proto::find_field(header_fields, config::plan_header))
    put(undo.fields, planned->raw);
  proto::put_field(undo.fields, failed_step_header, plan.step);
  proto::put_field(undo.fields, failed_route_header, slip->route());
  if (!reason.empty()) proto::put_field(undo.fields, reason_header, proto::shortened_reason(reason));
  return std::optional<Undo>{std::move(undo)};
}

Republish start_of_undo(const Attempt& attempt, const Undo& undo, std::string_view broker_user) {
  Republish start(undo.to, attempt.header, attempt.body(),
                  [](std::string_view name) { return is_dropped_by_hop(name) && !is_claim_header(name); });
  start.fields = undo.fields;
  rename_for_waiting(start, broker_user);
  if (attempt.header.attempt != 0) start.set(attempt_header, int64_t{1});
  start.delivery_mode = uint8_t{2};
  return start;
}

// bellhop-route-start is "<position>:<run id>", so that it says nothing on a message of another run.
uint64_t route_start_of(Bytes header_fields, std::string_view run_id) {
  const std::string_view text = header_text(header_fields, route_start_header);
  const size_t colon = text.find(':');
  if (colon == std::string_view::npos || text.substr(colon + 1) != run_id) return 0;
  const auto position = config::parse_integer(text.substr(0, colon));
  return position ? position.value() : 0;
}

void put_route_start(Buffer& fields, const proto::RoutingSlip& slip) {
  if (slip.position() != 0)
    proto::put_field(fields, route_start_header, std::to_string(slip.position()) + ":" + slip.run_id());
}

[[gnu::flatten]] void put_slip_companions(Buffer& fields, Bytes header_fields, std::string_view run_id,
                                          bool in_undo) {
  proto::TableCursor cursor(header_fields);
  while (const auto field = cursor.next()) {
    if (!is_slip_companion(field->name)) continue;
    if (field->name == route_start_header ? route_start_of(header_fields, run_id) != 0
                                          : in_undo || field->name == config::plan_header)
      put(fields, field->raw);
  }
}

bool is_slip_companion(std::string_view name) {
  return name == route_start_header || name == failed_step_header || name == failed_route_header ||
         name == reason_header || name == config::plan_header;
}

Result<Buffer> restarted_slip(Bytes header_fields, std::string_view step, std::string_view fresh_run_id,
                              const std::vector<std::string>& retired) {
  auto steps = proto::split_route(header_text(header_fields, failed_route_header));
  if (!is_undo(header_fields) || steps.empty())
    return Error{
        "it is not a failed run: it lacks an undo's slip, bellhop-failed-step or bellhop-failed-route"};
  for (const std::string& each : retired) std::erase(steps, each);
  const auto found = std::ranges::find(steps, step);
  if (found == steps.end())
    return Error{"its route has no step " + config::quoted(step) + ", only " + config::listed(steps)};
  auto slip = proto::RoutingSlip::start_of(steps, std::string(fresh_run_id));
  if (!slip) return Error{slip.error()};
  slip.value().advance_to(static_cast<uint64_t>(found - steps.begin()));
  Buffer fields;
  slip.value().to_headers(fields);
  put_route_start(fields, slip.value());
  return fields;
}

}  // namespace bellhop

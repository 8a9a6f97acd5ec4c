#include "daemon/pipeline/copied_slip.h"

#include <algorithm>

#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/header_names.h"
#include "proto/itinerary.h"
#include "proto/routing_slip.h"

namespace bellhop {

namespace {

// Whether a message that stands at `current` of these steps is on its way through `pipeline`. A step that the
// pipeline lacks was removed from it if the others are its own, unless they all are another pipeline's too.
// Every undo ends in `failed`, so that name speaks for no pipeline.
bool is_run_of(const config::Pipeline& pipeline, const std::vector<std::string>& steps,
               std::string_view current, const config::RoutingTable& routing) {
  if (pipeline.find_step(current) != nullptr) return true;
  bool has_own_step = false;
  for (const std::string& step : steps) {
    if (pipeline.find_step(step) != nullptr) {
      has_own_step = true;
    } else if (step != current && step != config::failed_step) {
      return false;
    }
  }
  const config::Pipeline* const other = routing.only_pipeline_with(current);
  return has_own_step &&
         (other == nullptr || other == &pipeline ||
          !std::ranges::all_of(steps, [other](const std::string& step) { return other->has_stop(step); }));
}

// The name that the stop would have as a step of the pipeline. Empty: it leads elsewhere.
std::string step_at(const proto::Stop& stop, const config::Pipeline& pipeline) {
  if (stop.exchange == pipeline.name) return stop.routing_key;
  if (!stop.exchange.empty()) return {};
  if (const std::string* step = pipeline.step_on_existing_queue(stop.routing_key)) return *step;
  const std::string prefix = pipeline.name + ".";
  return stop.routing_key.starts_with(prefix) ? stop.routing_key.substr(prefix.size()) : "";
}

// Precondition: `carried` is not finished.
bool is_routes_itinerary(const proto::Itinerary& carried, const config::Plan& plan,
                         const config::RoutingTable& routing) {
  const proto::Stop& current = *carried.current();
  if (plan.itinerary) {
    return std::ranges::any_of(plan.itinerary->steps(), [&current](const proto::Stop& stop) {
      return stop.exchange == current.exchange && stop.routing_key == current.routing_key;
    });
  }
  const std::string step = step_at(current, *plan.pipeline);
  if (step.empty()) return false;
  std::vector<std::string> steps;
  for (const auto* stops : {&carried.done(), &carried.steps()}) {
    for (const proto::Stop& stop : *stops) steps.push_back(step_at(stop, *plan.pipeline));
  }
  return is_run_of(*plan.pipeline, steps, step, routing);
}

// The pipeline in which the route has the slip's current step. Null: it has no such step.
const config::Pipeline* pipeline_on_route(const proto::RoutingSlip& slip, const config::Plan& plan,
                                          const config::RoutingTable& routing) {
  const std::string_view step = *slip.current();
  if (!plan.itinerary)
    return is_run_of(*plan.pipeline, slip.steps(), step, routing) ? plan.pipeline : nullptr;
  for (const proto::Stop& stop : plan.itinerary->steps()) {
    const config::Pipeline* const pipeline = stop.exchange.empty()
                                                 ? routing.step_of_queue(stop.routing_key).pipeline
                                                 : routing.pipeline(stop.exchange);
    if (pipeline != nullptr && pipeline->has_stop(step) && step_at(stop, *pipeline) == step) return pipeline;
  }
  return nullptr;
}

// CC and BCC stay, as on any other start.
bool is_dropped_by_new_run(std::string_view name) {
  if (name == "CC" || name == "BCC") return false;
  for (const std::string_view stale :
       {proto::slip_route_header, proto::slip_position_header, proto::slip_id_header, proto::itinerary_header,
        parent_run_header, replay_count_header, replayed_from_header, replayed_at_header, routing_key_header,
        expiration_header, user_id_header, cc_header, bcc_header}) {
    if (name == stale) return true;
  }
  return is_dropped_by_hop(name);
}

}  // namespace

Result<CarriedSlip> carried_slip(Bytes header_fields, const config::Plan& plan,
                                 const config::RoutingTable& routing, const HeldRuns* held,
                                 std::string_view message_id) {
  if (const auto json = proto::itinerary_text(header_fields)) {
    const auto itinerary = proto::Itinerary::parse(*json);
    if (!itinerary) return Error{itinerary.error()};
    if (itinerary.value().is_finished()) return CarriedSlip{};
    if (!is_routes_itinerary(itinerary.value(), plan, routing)) return CarriedSlip{true};
    auto to = destination_of(*itinerary.value().current(), routing);
    if (!to) return Error{to.error()};
    return CarriedSlip{false, std::move(to.value())};
  }
  const auto slip = proto::RoutingSlip::from(header_fields, {});
  if (!slip || slip->is_finished()) return CarriedSlip{};
  const config::Pipeline* const pipeline = pipeline_on_route(*slip, plan, routing);
  if (pipeline == nullptr || (held != nullptr && !slip->run_id().empty() &&
                              held->holds_only_others({slip->run_id(), slip->position()}, message_id)))
    return CarriedSlip{true};
  auto to = destination_of(*slip->current(), pipeline);
  if (!to) return Error{to.error()};
  return CarriedSlip{false, std::move(to.value())};
}

std::optional<Buffer> without_copied_slip(const proto::ContentHeader& header, size_t frame_bytes_max) {
  HeaderRewrite start(header, is_dropped_by_new_run);
  const KnownFields old(header.header_fields());
  if (old.has_route() && !old.slip.run_id.empty()) start.set(parent_run_header, old.slip.run_id);
  return start.payload(frame_bytes_max);
}

}  // namespace bellhop

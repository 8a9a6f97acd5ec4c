#include "daemon/pipeline/run_events.h"

#include <algorithm>

#include "daemon/pipeline/header_names.h"
#include "daemon/pipeline/stamp.h"
#include "daemon/pipeline/undo.h"
#include "proto/claim_frame.h"
#include "proto/itinerary.h"
#include "proto/routing_slip.h"
#include "proto/table.h"

namespace bellhop {

namespace {

uint32_t count_in(const proto::Field& field, int64_t least) {
  return static_cast<uint32_t>(
      std::clamp<int64_t>(proto::field_integer(field).value_or(0), least, INT32_MAX));
}

}  // namespace

std::optional<proto::RunEvent> run_event_at(const proto::ContentHeader& header) {
  const Bytes fields = header.header_fields();
  const auto slip = proto::RoutingSlip::from(fields, {});
  if (!slip || slip->is_finished() || slip->run_id().empty() || proto::itinerary_text(fields))
    return std::nullopt;
  proto::RunEvent event;
  event.run = slip->run_id();
  event.step = *slip->current();
  event.position = static_cast<uint32_t>(slip->position());
  event.message_id = header.text(proto::message_id);
  event.correlation_id = header.text(proto::correlation_id);
  event.size_bytes = header.body_bytes;
  std::optional<int64_t> claim_bytes;
  bool is_claim = false, is_traced = false;
  proto::TableCursor cursor(fields);
  while (const auto field = cursor.next()) {
    if (field->name == attempt_header) event.attempt = count_in(*field, 1);
    if (field->name == replay_count_header) event.replays = count_in(*field, 0);
    if (field->name == failed_step_header) event.is_undoing = slip->steps().back() == config::failed_step;
    if (field->name.ends_with(proto::traceparent_header)) is_traced = true;
    if (field->name == claim_size_header) claim_bytes = proto::field_integer(*field);
    if (field->name == claim_key_header)
      is_claim =
          header.body_bytes == proto::claim_prefix_bytes + proto::field_string(*field).value_or("").size();
  }
  if (is_traced) event.spans.parent = proto::traceparent_in(fields);
  if (event.spans.parent) event.spans.trace_state = proto::tracestate_in(fields);
  if (is_claim && claim_bytes.value_or(-1) >= 0) event.size_bytes = static_cast<uint64_t>(*claim_bytes);
  return event;
}

uint32_t replays_of(Bytes header_fields) {
  const auto field = proto::find_field(header_fields, replay_count_header);
  return field ? count_in(*field, 0) : 0;
}

const config::Pipeline* tracked_pipeline_at(const config::RoutingTable& routing, std::string_view exchange,
                                            std::string_view routing_key) {
  const config::Pipeline* pipeline = routing.pipeline(exchange);
  if (exchange.empty()) {
    const config::PipelineStep found = routing.step_of_queue(routing_key);
    if (found.step != nullptr) pipeline = found.pipeline;
  }
  return pipeline != nullptr && pipeline->track ? pipeline : nullptr;
}

std::optional<proto::RunEvent> run_start_of(const config::RoutingTable& routing, std::string_view exchange,
                                            std::string_view routing_key, Bytes header_payload) {
  const config::Pipeline* const pipeline = tracked_pipeline_at(routing, exchange, routing_key);
  if (pipeline == nullptr) return std::nullopt;
  const auto header = proto::decode_content_header(header_payload);
  auto event = header ? run_event_at(header.value()) : std::nullopt;
  if (!event || event->is_undoing) return std::nullopt;
  const Bytes fields = header.value().header_fields();
  if (event->position != 0 &&
      event->position != route_start_of(fields, *proto::RoutingSlip::from(fields, {})))
    return std::nullopt;
  event->outcome = proto::RunOutcome::start;
  event->pipeline = pipeline->name;
  event->attempt = 1;
  event->spans.queue = pipeline->queue_of(event->step);
  return event;
}

}  // namespace bellhop

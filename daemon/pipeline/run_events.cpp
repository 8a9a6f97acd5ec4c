#include "daemon/pipeline/run_events.h"

#include "daemon/pipeline/known_fields.h"
#include "daemon/pipeline/undo.h"

namespace bellhop {

std::optional<proto::RunEvent> run_event_at(const proto::ContentHeader& header) {
  const Bytes fields = header.header_fields();
  const KnownFields known(fields);
  if (!known.is_in_run()) return std::nullopt;
  proto::RunEvent event;
  event.run = known.slip.run_id;
  event.step = known.step;
  event.position = static_cast<uint32_t>(known.slip.position);
  event.message_id = header.text(proto::message_id);
  event.correlation_id = header.text(proto::correlation_id);
  event.size_bytes = known.payload_bytes(header.body_bytes);
  event.attempt = known.attempt;
  event.replays = known.replays;
  event.is_undoing = known.is_undoing;
  if (known.is_traced) event.spans.parent = proto::traceparent_in(fields);
  if (event.spans.parent) event.spans.trace_state = proto::tracestate_in(fields);
  return event;
}

uint32_t replays_of(Bytes header_fields) {
  return KnownFields(header_fields).replays;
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
  if (event->position != 0 && event->position != route_start_of(fields, event->run)) return std::nullopt;
  event->outcome = proto::RunOutcome::start;
  event->pipeline = pipeline->name;
  event->attempt = 1;
  event->spans.queue = pipeline->queue_of(event->step);
  return event;
}

}  // namespace bellhop

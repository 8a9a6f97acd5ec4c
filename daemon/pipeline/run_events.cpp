#include "daemon/pipeline/run_events.h"

#include <algorithm>

#include "daemon/claims/key_prefix.h"
#include "daemon/claims/stores.h"
#include "daemon/pipeline/claim_headers.h"
#include "daemon/pipeline/undo.h"

namespace bellhop {

proto::PayloadStore payload_store_of(std::string_view run, std::string_view key, std::string store,
                                     std::string place) {
  return {std::move(store), std::move(place),
          run.empty() || key_prefix_of(proto::object_name(key)) != key_prefix_of_run(run)};
}

proto::PayloadStore with_endpoint(proto::PayloadStore store, const Stores& own) {
  const auto found = own.find(store.name);
  if (found != nullptr && (store.place.empty() || store.place == found->place_id()))
    store.endpoint = found->endpoint_id();
  return store;
}

void add_endpoints(proto::RunEvent& start, const Stores& own) {
  if (!start.stores) return;
  for (proto::PayloadStore& store : *start.stores) store = with_endpoint(std::move(store), own);
}

void add_store(proto::RunEvent& event, const proto::PayloadStore& store) {
  if (!event.stores) event.stores.emplace();
  if (!store.endpoint.empty())
    std::erase(*event.stores, proto::PayloadStore{store.name, store.place, store.is_foreign});
  if (!std::ranges::contains(*event.stores, store)) event.stores->push_back(store);
}

std::optional<proto::RunEvent> run_event_at(const ParsedHeader& header) {
  if (!header.is_in_run()) return std::nullopt;
  proto::RunEvent event;
  event.run = header.slip.run_id;
  event.step = header.step;
  event.position = static_cast<uint32_t>(header.slip.position);
  event.message_id = header.text(proto::message_id);
  event.correlation_id = header.text(proto::correlation_id);
  event.size_bytes = header.payload_bytes();
  event.stores.emplace();
  if (header.has_claim()) {
    ClaimHeaders claim = claim_headers_of(header.table, *header.claim_key);
    add_store(event,
              payload_store_of(event.run, *header.claim_key, std::move(claim.store), std::move(claim.place)));
  }
  event.attempt = std::max(header.attempt, 1U);
  event.replays = header.replays;
  event.is_undoing = header.is_undoing;
  if (header.is_traced) event.spans.parent = proto::traceparent_in(header.table);
  if (event.spans.parent) event.spans.trace_state = proto::tracestate_in(header.table);
  return event;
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
  const ParsedHeader header(header_payload);
  auto event = run_event_at(header);
  if (!event || event->is_undoing) return std::nullopt;
  if (event->position != 0 && event->position != route_start_of(header.table, event->run))
    return std::nullopt;
  event->outcome = proto::RunOutcome::start;
  event->pipeline = pipeline->name;
  event->attempt = 1;
  event->spans.queue = pipeline->queue_of(event->step);
  return event;
}

}  // namespace bellhop

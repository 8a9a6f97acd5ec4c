// What a message's headers say for an event of its run (proto/run_event.h). Pure.
#pragma once

#include <optional>
#include <string_view>

#include "config/routing_table.h"
#include "daemon/pipeline/known_fields.h"
#include "proto/run_event.h"

namespace bellhop {

class Stores;

// For the payload with this key, in that store. `run` is empty for a message that has no run yet.
proto::PayloadStore payload_store_of(std::string_view run, std::string_view key, std::string store,
                                     std::string place);
// For a payload that this sidecar stores. `own` are its stores.
proto::PayloadStore with_endpoint(proto::PayloadStore store, const Stores& own);
void add_endpoints(proto::RunEvent& start, const Stores& own);
// Unless the event has it already. It replaces an entry that lacks only the endpoint.
void add_store(proto::RunEvent& event, const proto::PayloadStore& store);

// Run, step, position, attempt, replays, message id, payload's size and store, and trace context of a message
// with this header. Nothing: it has no declared route with a run id, or is past its last step.
std::optional<proto::RunEvent> run_event_at(const ParsedHeader& header);

// The tracked pipeline to one of whose steps this exchange and routing key lead; null for any other place.
const config::Pipeline* tracked_pipeline_at(const config::RoutingTable& routing, std::string_view exchange,
                                            std::string_view routing_key);

// The start of a run, for a message as it is sent to the broker; without time and service. Nothing: it goes
// to no tracked pipeline, or its run began at an earlier step.
std::optional<proto::RunEvent> run_start_of(const config::RoutingTable& routing, std::string_view exchange,
                                            std::string_view routing_key, Bytes header_payload);

}  // namespace bellhop

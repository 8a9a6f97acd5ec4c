#include "daemon/proxy/channel/run_tracking.h"

#include <algorithm>
#include <utility>

#include "config/plan_header.h"
#include "config/queue_names.h"
#include "daemon/base/epoch.h"
#include "daemon/pipeline/caller.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/return_address.h"
#include "daemon/pipeline/run_events.h"
#include "daemon/proxy/channel/encrypted_inputs.h"
#include "daemon/proxy/channel/read_facts.h"
#include "proto/routing_slip.h"

namespace bellhop {

namespace {

using proto::RunEvent;

// These have no copies, whose room bounds the others. It is the largest prefetch.
constexpr size_t transactional_inputs_max = 65536;
constexpr size_t remembered_plan_bytes_max = 512;

proto::SpanFacts* spans_of(const Input* input) {
  return input != nullptr && input->run != nullptr ? input->run->spans.get() : nullptr;
}

void add_input_facts(RunEvent& event, const SessionState& state, const Input& input) {
  event.attempt = input.attempt;
  event.work_ms = state.meter.now_ms - input.arrived_ms;
  if (input.run == nullptr) return;
  event.replays = input.run->replays;
  if (input.run->payload != nullptr) add_store(event, *input.run->payload);
  if (event.message_id.empty()) event.message_id = input.run->message_id;
  if (input.run->spans != nullptr) event.spans = *input.run->spans;
}

}  // namespace

RunInput::RunInput(const SessionState& state, const ParsedHeader& header, const ChannelTag& input)
    : id(header.slip.run_id.substr(0, UINT8_MAX)),
      message_id(header.text(proto::message_id)),
      plan_header(header.plan && header.plan->size() <= remembered_plan_bytes_max ? *header.plan : ""),
      size_bytes(header.payload_bytes()),
      sent_at_ms(header.sent_at_ms),
      position(static_cast<uint32_t>(header.slip.position)),
      replays(header.replays),
      is_undoing(header.is_undoing),
      is_last(header.next_step.empty()),
      entry(state.shared.input_index, {id, position}, message_id, state.inbox, input, state.login_id) {
  texts.reserve(id.size() + message_id.size() + plan_header.size());
  for (std::string_view* const text : {&id, &message_id, &plan_header})
    texts.append(std::exchange(*text, {texts.end(), text->size()}));
}

std::shared_ptr<const RunInput> run_of_arrival(const SessionState& state, const Channel& channel,
                                               const ParsedHeader& header) {
  const config::QueuePlan& plan = *channel.out.plan;
  if (plan.pipeline.empty() ||
      (channel.tx.is_selected() && channel.inputs.size() >= transactional_inputs_max))
    return nullptr;
  if (!header.is_in_run() || (plan.step.empty() ? plan.queue != plan.pipeline + "." + std::string(header.step)
                                                : plan.step != header.step))
    return nullptr;
  auto run =
      std::make_shared<RunInput>(state, header, ChannelTag{channel.id, channel.generation, channel.out.tag});
  if (run->entry.has_older_sibling()) state.shared.habits.note_siblings({run->id, run->position});
  if (const auto caller = plan.answers ? caller_at(header.text(proto::reply_to)) : std::nullopt) {
    run->has_caller = true;
    run->has_direct_caller = is_direct(*caller);
  }
  if (const config::Store* const store = note_run_input(state, channel, header))
    run->encrypted_store = store->name;
  const std::string_view planned = header.plan.value_or("");
  run->is_planned = plan.advance == config::Advance::publish && !planned.empty() &&
                    (!run->is_last || config::plans_reply(header.header_fields())) &&
                    config::plans_step(planned, plan.pipeline, plan.step);
  if (plan.is_tracked && state.config().traces) {
    run->spans = std::make_unique<proto::SpanFacts>(run_event_at(header)->spans);
    run->spans->queue = plan.queue;
  }
  return run;
}

void note_wait(const Input& input, std::optional<uint64_t> wait_ms) {
  if (proto::SpanFacts* const spans = spans_of(&input)) spans->wait_ms = wait_ms;
}

void note_fetch(const SessionState& state, const Input& input, const std::string& store,
                uint64_t size_bytes) {
  proto::SpanFacts* const spans = spans_of(&input);
  if (spans == nullptr) return;
  const int64_t now_ms = epoch_ms();
  spans->fetched = {store, size_bytes, now_ms - (state.meter.now_ms - input.arrived_ms), now_ms};
}

void note_payload_store(const SessionState& state, Inputs& inputs, uint64_t tag, const ClaimStore& store,
                        std::string_view key) {
  const Input* const input = state.config().tracks_runs() ? inputs.find(tag) : nullptr;
  if (input == nullptr) return;
  if (input->run == nullptr)
    inputs.stray(tag).payload = payload_store_of({}, key, store.name(), store.place_id());
  else if (input->plan->is_tracked)
    input->run->payload = std::make_unique<proto::PayloadStore>(
        payload_store_of(input->run->id, key, store.name(), store.place_id()));
}

std::optional<proto::StoreTransfer> upload_of(const Claim& claim) {
  if (claim.upload_began_ms == 0) return std::nullopt;
  return {{claim.store, claim.size_bytes, claim.upload_began_ms, claim.written_at_ms}};
}

void note_result(proto::SpanFacts& spans, const proto::ContentHeader& hop_header,
                 const std::optional<Claim>& claim) {
  if (claim) spans.stored = upload_of(*claim);
  const auto of_result = proto::traceparent_in(hop_header.header_fields());
  if (of_result && (!spans.parent || spans.parent->trace != of_result->trace)) spans.link = of_result;
}

void keep_run_headers(Buffer& hop_fields, const Input* input, const proto::ContentHeader& hop_header) {
  if (input != nullptr && input->run != nullptr && !input->run->plan_header.empty() &&
      !proto::find_field(hop_fields, config::plan_header) &&
      header_text(hop_fields, proto::slip_id_header) == input->run->id)
    proto::put_field(hop_fields, config::plan_header, input->run->plan_header);
  const proto::SpanFacts* const spans = spans_of(input);
  if (spans == nullptr || !spans->parent || proto::traceparent_in(hop_header.header_fields())) return;
  proto::put_field(hop_fields, proto::traceparent_header, proto::encode_traceparent(*spans->parent));
  if (!spans->trace_state.empty()) proto::put_field(hop_fields, proto::tracestate_header, spans->trace_state);
}

RunPlace place_in_run(const SessionState& state, const std::string& pipeline, const ParsedHeader& header,
                      const Input* input) {
  RunPlace place = run_event_at(header);
  // An undo has ended when it reaches its last stop, whatever that queue's consumer does.
  if (!place || (place->is_undoing && place->step == config::failed_step)) return std::nullopt;
  place->pipeline = pipeline;
  place->time_ms = epoch_ms();
  if (input != nullptr) add_input_facts(*place, state, *input);
  return place;
}

RunPlace place_in_run(const SessionState& state, const Input& input) {
  if (input.run == nullptr || !input.plan->is_tracked) return std::nullopt;
  RunEvent place;
  place.time_ms = epoch_ms();
  place.run = input.run->id;
  place.pipeline = input.plan->pipeline;
  place.step = input.plan->step;
  place.position = input.run->position;
  place.is_undoing = input.run->is_undoing;
  place.size_bytes = input.run->size_bytes;
  place.stores.emplace();
  add_input_facts(place, state, input);
  return place;
}

RunPlace backdated(RunPlace place, uint64_t ago_ms) {
  if (!place) return place;
  ago_ms = std::min(ago_ms, *place->work_ms);
  place->time_ms -= static_cast<int64_t>(ago_ms);
  *place->work_ms -= ago_ms;
  return place;
}

RunPlace place_of_park(const SessionState& state, const Input* input, const ParsedHeader& header,
                       const std::string& parked_queue) {
  const config::Pipeline* const pipeline =
      state.snapshot->routing->step_of_queue(queue_beside(parked_queue)).pipeline;
  if (pipeline == nullptr || !pipeline->track) return std::nullopt;
  RunPlace place = place_in_run(state, pipeline->name, header, input);
  add_failed_store(state, place);
  return place;
}

void add_own_store(const SessionState& state, RunEvent& event, const std::string& name) {
  if (const auto store = state.snapshot->stores->find(name))
    add_store(event, {name, store->place_id(), false, store->endpoint_id()});
}

void add_failed_store(const SessionState& state, RunPlace& place) {
  if (place && place->stores && !place->stores->empty())
    add_own_store(state, *place, state.config().failed_store);
}

std::unique_ptr<HopPlaces> places_of_hop(const SessionState& state, const Input* input,
                                         const ParsedHeader& header, uint64_t body_bytes,
                                         const NextStop& next) {
  if (next.was_finished || next.pipeline == nullptr || !next.pipeline->track) return {};
  auto places = std::make_unique<HopPlaces>();
  RunPlace& hop = places->hop = place_in_run(state, next.pipeline->name, header, input);
  if (!hop) {
    const proto::SlipHeaders slip = KnownFields(next.fields).slip;
    if (header.slip.run_id == slip.run_id) return {};
    // The run gets its id here.
    RunEvent& start = places->start.emplace();
    start.run = slip.run_id;
    start.pipeline = next.pipeline->name;
    start.step = next.result_of;
    start.position = static_cast<uint32_t>(slip.position - 1);
    start.message_id = header.text(proto::message_id);
    start.correlation_id = header.text(proto::correlation_id);
    start.replays = header.replays;
    start.spans.parent = proto::traceparent_in(header.header_fields());
    start.time_ms = epoch_ms();
    hop = start;
    hop->stores.emplace();
    if (input != nullptr) hop->work_ms = state.meter.now_ms - input->arrived_ms;
    start.time_ms -= static_cast<int64_t>(hop->work_ms.value_or(0));
  }
  hop->size_bytes = body_bytes;
  if (input != nullptr && input->run != nullptr && input->plan->payload != config::PayloadMode::change)
    hop->size_bytes = input->run->size_bytes;
  return places;
}

void add_stores_of_hop(const SessionState& state, HopPlaces& places, const Inputs& inputs, const Input* input,
                       const std::optional<Claim>& claim) {
  RunEvent& hop = *places.hop;
  if (claim)
    add_store(hop, with_endpoint(payload_store_of(hop.run, claim->key, claim->store, claim->place),
                                 *state.snapshot->stores));
  if (!places.start || input == nullptr) return;
  places.start->stores.emplace();
  if (const StrayInput* const stray = inputs.find_stray(input->tag); stray != nullptr && stray->payload)
    add_store(*places.start, *stray->payload);
}

void report_settlement(const MessageEvents& events, Channel& channel, uint32_t method,
                       const proto::Settle& settle, bool is_ignored) {
  using event::Settled;
  const auto kind = method == proto::method::basic_ack ? Settled::ack
                    : settle.requeue                   ? Settled::requeue
                                                       : Settled::reject;
  for (const uint64_t tag : settle.multiple ? channel.tags.of_client_up_to(settle.delivery_tag)
                                            : std::vector{settle.delivery_tag}) {
    const Input* const input = channel.inputs.find(tag);
    if (input != nullptr && !input->plan->step.empty() && channel.tags.owner(tag) == TagWindow::Owner::client)
      events.report(Settled{kind, input->is_redelivered, input->plan.get()}, *input);
  }
  if (!is_ignored) return;
  const Input* const taken = channel.inputs.find(settle.delivery_tag);
  events.report(Settled{kind, false, nullptr}, taken != nullptr ? facts_of(*taken) : MessageFacts{});
}

RunLocation report_reject(const SessionState& state, const Input& input, std::string_view reason,
                          bool may_reach_dlq, std::optional<std::string> dead_letter_exchange) {
  event::Rejected rejected{reason.empty() ? "rejected by its worker" : reason, {}};
  // Only of a queue that it declares does bellhop know where the broker puts a rejected message.
  if (may_reach_dlq && input.plan->is_declared_with_dead_letters)
    rejected.dead_letter_queue = config::dead_letter_queue_of(input.plan->queue);
  rejected.is_retry = input.plan->habits.retries_by_dead_letter && rejected.dead_letter_queue.empty();
  rejected.dead_letter_exchange = std::move(dead_letter_exchange);
  state.events.report(rejected, input, place_in_run(state, input));
  return rejected.is_retry ? RunLocation::waiting : RunLocation::dead_letter_exchange;
}

}  // namespace bellhop

#include "daemon/proxy/run_tracking.h"

#include <algorithm>
#include <utility>

#include "config/queue_names.h"
#include "daemon/base/epoch.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/run_events.h"
#include "daemon/runs/event_sender.h"
#include "proto/routing_slip.h"

namespace bellhop {

namespace {

using proto::RunEvent;
using proto::RunOutcome;

constexpr size_t tracked_inputs_max = 65536;  // of a channel: the largest prefetch
constexpr size_t searched_inputs_max = 256;

void add_input_facts(RunEvent& event, const SessionState& state, const Input& input) {
  event.attempt = input.attempt;
  event.work_ms = state.meter.now_ms - input.arrived_ms;
  if (input.run == nullptr) return;
  event.replays = input.run->replays;
  if (event.message_id.empty()) event.message_id = input.run->message_id;
}

// For an answer that names only its tag.
RunEvent event_of_input(const SessionState& state, const Input& input, RunOutcome outcome) {
  RunEvent event;
  event.outcome = outcome;
  event.time_ms = epoch_ms();
  event.run = input.run->id;
  event.pipeline = input.plan->pipeline;
  event.step = input.plan->step;
  event.position = input.run->position;
  event.is_undoing = input.run->is_undoing;
  event.size_bytes = input.run->size_bytes;
  add_input_facts(event, state, input);
  return event;
}

}  // namespace

std::shared_ptr<const RunInput> run_of_arrival(const SessionState& state, const Channel& channel) {
  const config::QueuePlan& plan = *channel.out.plan;
  if (plan.pipeline.empty() || channel.inputs.size() >= tracked_inputs_max) return nullptr;
  const auto header = proto::decode_content_header(channel.out.header.payload());
  auto event = header ? run_event_at(header.value()) : std::nullopt;
  if (!event ||
      (plan.step.empty() ? plan.queue != step_queue(plan.pipeline, event->step) : plan.step != event->step))
    return nullptr;
  if (event->run.size() > UINT8_MAX) event->run = event->run.substr(0, UINT8_MAX);
  const std::string_view route = header_text(header.value().header_fields(), proto::slip_route_header);
  const bool is_last = std::ranges::count(route, ',') <= event->position;
  return std::make_shared<RunInput>(state.shared.held_runs, std::move(*event), is_last);
}

const Input* input_of_hop(Channel& channel, Bytes header_fields) {
  if (channel.inputs.empty()) return nullptr;
  const auto tag = input_tag_of(channel.tags, header_fields);
  if (tag != 0) return channel.inputs.find(tag.value_or(0));
  const auto slip = proto::RoutingSlip::from(header_fields, {});
  if (!slip) return nullptr;
  return channel.inputs.find_oldest(searched_inputs_max, [&](const Input& each) {
    return each.run != nullptr && each.run->id == slip->run_id() && each.run->position == slip->position() &&
           channel.tags.owner(each.tag) == TagWindow::Owner::client;
  });
}

void record_event(const SessionState& state, RunEvent event) {
  if (state.shared.run_events == nullptr) return;
  event.service = state.config().service;
  state.shared.run_events->send(state.vhost, event);
}

std::optional<RunEvent> run_event_of(const SessionState& state, RunOutcome outcome,
                                     const std::string& pipeline, const proto::ContentHeader& header,
                                     const Input* input) {
  auto event = run_event_at(header);
  // An undo has ended when it reaches its last stop, whatever that queue's consumer does.
  if (!event || (event->is_undoing && event->step == config::failed_step)) return std::nullopt;
  event->outcome = outcome;
  event->pipeline = pipeline;
  event->time_ms = epoch_ms();
  if (input != nullptr) add_input_facts(*event, state, *input);
  return event;
}

std::vector<RunEvent> events_of_hop(const SessionState& state, const Input* input,
                                    const proto::ContentHeader& header, const NextStop& next) {
  std::vector<RunEvent> events;
  if (next.was_finished) return events;
  const config::Pipeline& pipeline = *next.pipeline;
  auto hop = run_event_of(state, RunOutcome::hop, pipeline.name, header, input);
  if (!hop) {
    if (header_text(header.header_fields(), proto::slip_id_header) == next.run_id) return events;
    // The run gets its id here.
    RunEvent& start = events.emplace_back();
    start.run = next.run_id;
    start.pipeline = pipeline.name;
    start.step = next.result_of;
    start.position = static_cast<uint32_t>(proto::RoutingSlip::from(next.fields, {})->position() - 1);
    start.message_id = header.text(proto::message_id);
    start.replays = replays_of(header.header_fields());
    start.time_ms = epoch_ms();
    hop = start;
    if (input != nullptr) hop->work_ms = state.meter.now_ms - input->arrived_ms;
    start.outcome = RunOutcome::start;
    start.time_ms -= static_cast<int64_t>(hop->work_ms.value_or(0));
  }
  hop->size_bytes = header.body_bytes;
  if (input != nullptr && input->run != nullptr && input->plan->payload != config::PayloadMode::change)
    hop->size_bytes = input->run->size_bytes;
  if (next.is_finished) {
    hop->outcome = RunOutcome::end;
  } else if (hop->is_undoing && next.step == config::failed_step) {
    hop->outcome = RunOutcome::end;
    hop->queue = config::failed_queue_of(pipeline.name);
  } else {
    hop->next = next.step;
  }
  events.push_back(std::move(*hop));
  return events;
}

std::optional<RunEvent> event_of_park(const SessionState& state, const Input* input,
                                      const proto::ContentHeader& header, const std::string& parked_queue,
                                      std::string_view reason) {
  const config::Pipeline* const pipeline = state.snapshot->routing->step_of_queue(parked_queue).pipeline;
  if (pipeline == nullptr || !pipeline->track) return std::nullopt;
  auto event = run_event_of(state, RunOutcome::park, pipeline->name, header, input);
  if (!event) return std::nullopt;
  event->queue = parked_queue;
  event->reason = reason;
  return event;
}

void record_reject(const SessionState& state, const Input& input, std::string_view reason,
                   bool may_reach_dlq) {
  if (input.run == nullptr || !input.plan->is_tracked) return;
  RunEvent event = event_of_input(state, input, RunOutcome::failure);
  event.reason = reason.empty() ? "rejected by its worker" : reason;
  // Only of a queue that it declares does bellhop know where the broker puts a rejected message.
  if (may_reach_dlq && input.plan->is_declared_with_dead_letters)
    event.queue = config::dead_letter_queue_of(input.plan->queue);
  record_event(state, std::move(event));
}

void record_ack(const SessionState& state, const Input& input) {
  if (input.plan->is_tracked)
    record_event(state, event_of_input(state, input, input.run->is_last ? RunOutcome::end : RunOutcome::ack));
}

}  // namespace bellhop

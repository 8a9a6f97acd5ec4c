#include "daemon/proxy/hops.h"

#include "daemon/base/epoch.h"
#include "daemon/log/trouble.h"
#include "daemon/pipeline/fill_in.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/next_stop.h"
#include "daemon/pipeline/park.h"
#include "daemon/pipeline/payload_modes.h"
#include "daemon/pipeline/sent_time.h"
#include "daemon/pipeline/stamp.h"
#include "daemon/proxy/hop_input.h"
#include "daemon/proxy/log_about.h"
#include "daemon/proxy/run_tracking.h"
#include "daemon/proxy/tap_lines.h"
#include "proto/claim_frame.h"
#include "proto/routing_slip.h"
#include "proto/table.h"
#include "proto/trace_context.h"

namespace bellhop {

namespace {

// `context`: the fields of the slip as it is now, which replace those that were read.
bool keep_in_hop(const void* context, std::string_view name) {
  return !is_dropped_by_hop(name) && !proto::find_field(*static_cast<const Buffer*>(context), name);
}

// The frames of a park that the HTTP door asks for, up to its body. The header has the reason already.
bool put_asked_park(Buffer& frames, uint16_t channel, std::string_view parked_queue,
                    const proto::ContentHeader& header, const std::optional<Claim>& claim,
                    uint64_t body_bytes, const SessionState& state) {
  Buffer fields, message;
  proto::HeaderEdits edits;
  if (claim) {
    put_claim_headers(fields, *claim, true);
    move_payload_type(fields, edits, header);
  }
  edits.append = fields;
  edits.keep = [](const void*, std::string_view name) {
    return name != ack_header && !is_claim_header(name);
  };
  return proto::put_content_header(message, channel, header, edits, proto::broker_header_frame_bytes_max) &&
         put_park(frames, channel, parked_queue, proto::whole_frame(message).payload, body_bytes, {},
                  state.broker_user, state.broker_frame_bytes_max);
}

NextStop parked_stop(std::string_view queue) {
  NextStop stop;
  // Only a parked queue's name tells `replay` where its messages belong.
  stop.to.routing_key = is_parked_queue(queue) ? std::string(queue) : parked_queue_of(queue, false);
  return stop;
}

ParkReason park_reason_of(const FetchFailure& failure) {
  if (failure.kind == FetchFailure::Kind::corrupt) return ParkReason::corrupt;
  return failure.kind == FetchFailure::Kind::missing ? ParkReason::missing : ParkReason::bad_key;
}

// The hop's header with the slip that counts, which may be its input's.
proto::ContentHeader with_slip(const proto::ContentHeader& header, const HopInput* taken) {
  if (taken == nullptr || !taken->borrows_slip) return header;
  proto::ContentHeader borrowed = taken->header();
  borrowed.body_bytes = header.body_bytes;
  return borrowed;
}

std::vector<proto::RunEvent> events_of_park(const SessionState& state, const Input* input,
                                            const proto::ContentHeader& header, const HopInput& taken,
                                            const std::string& queue) {
  auto event =
      event_of_park(state, input, taken.sends_input ? taken.header() : header, queue,
                    taken.lost ? taken.lost->reason : header_text(header.header_fields(), error_header));
  if (!event) return {};
  return {std::move(*event)};
}

// The step may have had `payload: read` or `none`, and then its worker sends no payload. Empty: the hop is
// right.
std::string unknown_step_error(const NextStop& next, const Input* input) {
  if (next.is_finished || next.pipeline == nullptr || next.pipeline->has_stop(next.result_of) ||
      (input != nullptr && input->run != nullptr && input->run->size_bytes == 0))
    return {};
  return "the result is empty, and pipeline '" + next.pipeline->name + "' has no step '" + next.result_of +
         "': set bellhop-ack to send the payload on, or keep the step with retired: true";
}

// The broker answers 406 to a message that it never takes, such as one above its max_message_size.
RefusedHop refusal_of(const Republisher::Outcome& outcome, bool is_park) {
  const bool is_for_good =
      outcome.kind == Republisher::Outcome::Kind::refused && outcome.code == 406 && !is_park;
  return is_for_good ? RefusedHop::for_good : RefusedHop::for_now;
}

}  // namespace

struct Hops::Hop {
  NextStop next;            // but its `pipeline`, which a reload may end
  std::string pipeline;     // the name of that one
  uint64_t client_tag = 0;  // 0 without confirms
  bool mandatory = false;
  bool is_park = false;
  std::optional<FetchFailure> lost;  // why bellhop parks the input of its own accord
  std::string routing_key, message_id, trace_id;
  uint64_t size_bytes = 0;    // of the payload; for a log
  Buffer header_frame, body;  // the client's, for a return
  StoredClaim stored;
  MemoryLease memory;
  std::vector<proto::RunEvent> events;  // of a tracked run, for when the broker has confirmed the hop
};

void Hops::release(Channel& channel, PublishJob& job) {
  const proto::Publish publish = proto::decode_publish(job.method()).value();
  const proto::ContentHeader header = proto::decode_content_header(job.header()).value();
  const Bytes fields = header.header_fields();
  if (!republisher_.is_available()) {
    return refusals_.refuse(channel, job, 541,
                            "INTERNAL_ERROR - the broker allows one channel a connection, and a hop needs a "
                            "second: raise its channel_max");
  }
  const std::optional<uint64_t> input_tag = input_tag_of(channel.tags, fields);
  if (!input_tag) {
    return closing_.close(
        channel, 406,
        "PRECONDITION_FAILED - bellhop-ack is no delivery tag of an unacknowledged delivery of this "
        "channel; set it to the input's delivery tag, as an integer",
        proto::method::basic_publish);
  }
  const config::RoutingTable& routing = *job.snapshot->routing;
  const Input* const input = channel.inputs.find(*input_tag);
  const Input* const worked_on = *input_tag != 0 ? input : input_of_hop(channel, fields);
  channel.inputs.end_work(*input_tag, state_.meter);
  if (input != nullptr) acquit(state_.shared, *input);
  const config::PipelineStep step = input == nullptr ? config::PipelineStep{} : routing.step_of(*input->plan);
  HopInput* const taken = job.input.get();
  if (taken != nullptr && taken->refused_code != 0)
    return refusals_.refuse(channel, job, taken->refused_code, taken->refused_text);
  const bool is_park = taken != nullptr && taken->is_park;
  const bool sends_input = taken != nullptr && taken->sends_input;
  const Bytes slip_fields =
      taken != nullptr && taken->borrows_slip ? taken->header().header_fields() : fields;
  const auto run_id = state_.uuids.next();
  auto next = is_park ? parked_stop(publish.routing_key)
                      : next_stop(slip_fields, publish.routing_key, step, routing, proto::view(run_id),
                                  epoch_ms() / 1000);
  if (!next) return refusals_.refuse(channel, job, 406, "PRECONDITION_FAILED - " + next.error());
  // The tag was not the client's when the hop arrived, so its body was treated as another input's.
  const bool needs_input =
      input != nullptr && input->plan->payload != config::PayloadMode::change && !sends_input;
  if ((needs_input && input->copy) || (taken != nullptr && taken->is_last && !next.value().is_finished)) {
    job.refusal_may_pass = true;
    return refusals_.refuse(
        channel, job, 406,
        "PRECONDITION_FAILED - the hop came while an earlier one held its input: send it again");
  }
  if (needs_input && header.body_bytes == 0 && !next.value().is_finished)
    return refusals_.refuse(
        channel, job, 541,
        "INTERNAL_ERROR - there was no room for a copy of the input, so an empty result cannot stand for it");
  if (!is_park && !sends_input) {
    std::string error = *input_tag == 0 ? ackless_error(next.value(), header, routing) : "";
    if (error.empty() && header.body_bytes == 0) error = unknown_step_error(next.value(), worked_on);
    if (!error.empty()) {
      if (const config::Pipeline* pipeline = next.value().pipeline;
          pipeline != nullptr && worked_on == nullptr)
        state_.meter.hopped(pipeline->name, next.value().result_of, HopOutcome::refused);
      return refusals_.refuse(channel, job, 406, "PRECONDITION_FAILED - " + error);
    }
  }
  if (*input_tag == 0 && !next.value().result_of.empty())
    state_.shared.held_runs.note_hop(
        {next.value().run_id, proto::RoutingSlip::from(next.value().fields, {})->position() - 1});

  const auto hop = std::make_shared<Hop>();
  hop->next = std::move(next.value());
  if (hop->next.pipeline != nullptr && hop->next.pipeline->track)
    hop->events = events_of_hop(state_, worked_on, with_slip(header, taken), hop->next);
  if (measures_waits(hop->next.pipeline)) proto::put_field(hop->next.fields, sent_at_header, epoch_ms());
  if (const auto* pipeline = std::exchange(hop->next.pipeline, nullptr)) hop->pipeline = pipeline->name;
  hop->mandatory = publish.mandatory;
  hop->is_park = is_park;
  hop->size_bytes = header.body_bytes;
  hop->trace_id = proto::trace_id_in(fields);
  hop->routing_key = publish.routing_key;
  if (hop->next.was_finished) {
    tell_trouble("hop beyond the end", "",
                 "hop confirmed and discarded, its routing slip was at its end already",
                 state_.who({{"channel", channel.id},
                             {"run", hop->next.run_id},
                             {"message_id", header.text(proto::message_id)},
                             if_known("trace_id", hop->trace_id)}));
  }
  std::optional<Republisher::Message> message;
  if (sends_input && (is_park || taken->lost)) {
    const std::string& queue = taken->original->attempt.queue;
    auto park = is_park
                    ? park_of_input(*taken, hop->next.to.routing_key, header_text(fields, error_header))
                    : park_of_input(*taken, parked_queue_of(queue, state_.exclusive_queues.contains(queue)),
                                    taken->lost->reason);
    if (!park) return refusals_.refuse(channel, job, 311, park.error());
    message = std::move(park.value());
    hop->is_park = true;
    hop->mandatory = false;
    hop->lost = taken->lost;
  } else if (!hop->next.is_finished) {
    hop->stored = std::move(sends_input ? taken->stored : job.stored);
    hop->body = std::move(job.body);
    if (sends_input && header.body_bytes != 0 && !hop->stored.claim())
      put(hop->body, inline_payload_of(taken->original->body));
    message = {with_exchange(std::move(hop->next.to), exchanges_.missing()), {}, {}, is_park};
    if (!put_hop(*message, *hop, publish, header, job)) {
      return refusals_.refuse(
          channel, job, 311,
          "the hop's content header is larger than the broker's frame_max, or its headers table is "
          "malformed");
    }
  }
  if (hop->is_park && message)
    hop->events = events_of_park(state_, input, header, *taken, message->to.routing_key);
  hop->message_id = message ? std::string_view(message->message_id) : header.text(proto::message_id);
  if (message) {
    hop->stored.sent();
    hop->memory = MemoryLease(memory_, MemoryUse::publish, message->frames.size() + hop->body.size());
  }
  if (state_.shared.taps.is_on()) {
    const auto& claim = hop->stored.claim();
    tell(state_,
         tap_line(state_,
                  {publish.exchange, publish.routing_key, message ? message->to.exchange : publish.exchange,
                   message ? message->to.routing_key : publish.routing_key, job.plan, header.body_bytes,
                   claim ? &*claim : nullptr, hop->next.fields, fields, hop->message_id}));
  }
  hop->header_frame = std::move(job.header_frame);
  if (channel.confirm) hop->client_tag = tracker_.take_local_tag(channel);
  republisher_.begin(channel, *input_tag, std::move(message),
                     [this, hop, tag = worked_on != nullptr ? worked_on->tag : 0](
                         Channel* alive, const Republisher::Outcome& outcome) {
                       hop->memory.end();
                       count(*hop, outcome);
                       if (outcome.is_confirmed()) {
                         for (proto::RunEvent& event : hop->events) record_event(state_, std::move(event));
                       }
                       if (alive != nullptr && !outcome.is_confirmed())
                         alive->inputs.note_refused_hop(tag, refusal_of(outcome, hop->is_park), outcome.text);
                       if (alive != nullptr) answer(*alive, *hop, outcome);
                       if (outcome.no_queue_has_it) hop->stored.undo();
                     });
}

// Under `payload: read` and `none` only bellhop-ack finds the payload. Empty: this hop does not need it.
std::string Hops::ackless_error(const NextStop& next, const proto::ContentHeader& header,
                                const config::RoutingTable& routing) const {
  const auto error = [](const char* mode) {
    return std::string("with payload: ") + mode +
           " the hop needs the header bellhop-ack: set it to the input's delivery tag";
  };
  if (header.body_bytes == 0 && proto::find_field(header.header_fields(), payload_size_header))
    return error("none");
  if (next.pipeline == nullptr || (next.pipeline->step_options.empty() && state_.config().queues.empty()))
    return {};
  const auto plan = routing.plan_for_queue(step_queue(next.pipeline->name, next.result_of));
  if (plan == nullptr || plan->step.empty() || plan->payload == config::PayloadMode::change) return {};
  // A no_ack consumer has no tag to name. It was given the payload, and must send it.
  if (header.body_bytes != 0 && state_.queues_read_without_ack.contains(plan->queue)) return {};
  return error(config::show_payload_mode(plan->payload));
}

Result<Republisher::Message> Hops::park_of_input(const HopInput& input, std::string queue,
                                                 std::string_view reason) const {
  const auto& [attempt, body] = *input.original;
  std::optional<std::string_view> routing_key;
  if (!is_parked_queue(attempt.queue)) routing_key = attempt.routing_key;
  Buffer frames;
  if (!put_park(frames, state_.private_channel_id, queue, attempt.header, body.size(), reason,
                state_.broker_user, state_.broker_frame_bytes_max, routing_key))
    return Error{
        "the input cannot be parked: its headers are malformed, or larger than the broker's frame_max"};
  proto::put_body_frames(frames, state_.private_channel_id, body, state_.broker_frame_bytes_max);
  return Republisher::Message{
      {"", std::move(queue)}, std::string(input.header().text(proto::message_id)), std::move(frames), true};
}

void Hops::count(const Hop& hop, const Republisher::Outcome& outcome) const {
  const auto hopped = [&](HopOutcome how) { state_.meter.hopped(hop.pipeline, hop.next.result_of, how); };
  if (hop.is_park) {
    if (outcome.is_confirmed()) state_.meter.parked(hop.lost ? park_reason_of(*hop.lost) : ParkReason::other);
  } else if (!outcome.is_confirmed()) {
    hopped(outcome.kind == Republisher::Outcome::Kind::returned ? HopOutcome::returned : HopOutcome::refused);
  } else if (!hop.next.was_finished) {  // one too many finishes nothing
    hopped(hop.next.is_finished ? HopOutcome::finished : HopOutcome::forwarded);
  }
}

// Writes the message's frames and id. False: its header does not fit, or is malformed.
bool Hops::put_hop(Republisher::Message& message, const Hop& hop, const proto::Publish& publish,
                   proto::ContentHeader header, const PublishJob& job) {
  const config::Plan& plan = *job.plan;
  const HopInput* const sent_on = job.input != nullptr && job.input->sends_input ? job.input.get() : nullptr;
  if (sent_on != nullptr) keep_payload_properties(header, sent_on->header(), sent_on->is_amqp10_claim);
  Buffer fields = hop.next.fields;
  proto::HeaderEdits edits;
  edits.drop_user_id = put_renamed_fields(fields, header, state_.broker_user);
  if (proto::find_field(header.header_fields(), attempt_header))
    proto::put_field(fields, attempt_header, int64_t{1});
  const std::optional<Claim>& claim = hop.stored.claim();
  proto::UuidGenerator::Text fresh_id{};
  message.message_id = fill_in(edits, plan, header, state_.uuids, fresh_id);
  const bool frame_it =
      sent_on == nullptr &&
      needs_inline_prefix(plan.claim_check, proto::framing_of(hop.body), has_amqp10_body(header));
  Buffer body;
  if (claim) {
    put_claim_headers(fields, *claim, true);  // the slip was in it
    move_payload_type(fields, edits, header);
    put(body, proto::claim_check_prefix);
    put(body, as_bytes(claim->key));
  } else if (frame_it) {
    put(body, proto::claim_inline_prefix);
    put(body, hop.body);
  }
  Bytes sent_body =
      claim || frame_it ? Bytes(body) : Bytes(sent_on != nullptr ? sent_on->original->body : hop.body);
  edits.body_bytes = sent_body.size();
  edits.append = fields;
  edits.keep = keep_in_hop;
  edits.keep_context = &hop.next.fields;
  const uint16_t id = state_.private_channel_id;
  Buffer& frames = message.frames;
  if (hop.is_park) {
    message.message_id = header.text(proto::message_id);  // a park gets no new one
    if (!put_asked_park(frames, id, message.to.routing_key, header, claim, sent_body.size(), state_))
      return false;
  } else {
    proto::put_publish(frames, id, {message.to.exchange, message.to.routing_key, true, publish.immediate});
    if (!proto::put_content_header(frames, id, header, edits, state_.broker_frame_bytes_max)) return false;
  }
  proto::put_body_frames(frames, id, sent_body, state_.broker_frame_bytes_max);
  return true;
}

// For a log.
LogFields Hops::about(const Channel& channel, const Hop& hop, const Destination& to) const {
  LogFields fields = state_.who({{"channel", channel.id},
                                 {"exchange", to.exchange},
                                 {"routing_key", to.routing_key},
                                 if_known("pipeline", hop.pipeline),
                                 if_known("step", hop.next.step),
                                 if_known("run", hop.next.run_id),
                                 {"message_id", hop.message_id},
                                 if_known("trace_id", hop.trace_id)});
  if (const auto& claim = hop.stored.claim()) fields.add({{"store", claim->store}, {"key", claim->key}});
  return fields;
}

// Tells the client the outcome: by a confirm, else a failure by the channel's close.
void Hops::answer(Channel& channel, Hop& hop, const Republisher::Outcome& outcome) {
  if (channel.end.is_local() || channel.end.is_broker_closing()) return;
  const Destination& to = outcome.to;
  const bool is_returned = outcome.kind == Republisher::Outcome::Kind::returned;
  if (!outcome.is_confirmed()) {
    tell_trouble("hop failed", to.exchange + "/" + to.routing_key + ": " + subject_of_reason(outcome.text),
                 "hop failed",
                 about(channel, hop, to).add({{"code", outcome.code}, {"reason", outcome.text}}));
    if (is_returned && hop.mandatory) hand_back(channel, hop, outcome);
  } else if (hop.lost) {
    tell_trouble("message parked", to.routing_key + ": " + subject_of_reason(hop.lost->reason),
                 "message parked, its claim cannot be sent on",
                 about(channel, hop, to).add({"reason", hop.lost->reason}));
  } else if (logs(spdlog::level::debug)) {
    log_debug("hop confirmed", about(channel, hop, to).add({"size", hop.size_bytes}));
  }
  if (channel.confirm) {
    tracker_.settle_local(channel, hop.client_tag, !outcome.is_confirmed());
  } else if (!outcome.is_confirmed()) {
    const uint16_t code = is_returned ? uint16_t{312} : outcome.code != 0 ? outcome.code : uint16_t{541};
    closing_.close(channel, code,
                   "the hop to exchange '" + to.exchange + "', routing key '" + to.routing_key +
                       "' failed: " + outcome.text,
                   proto::method::basic_publish);
  }
}

// basic.return with the client's own publish: exchange bellhop.next, its key, headers and body.
void Hops::hand_back(Channel& channel, Hop& hop, const Republisher::Outcome& outcome) {
  auto delivery = std::make_shared<Delivery>();
  delivery->channel = channel.id;
  delivery->generation = channel.generation;
  delivery->kind = DeliveryKind::returned;
  delivery->no_ack = true;
  delivery->client_tag = hop.client_tag;
  if (hop.client_tag != 0) channel.confirms.await_return(hop.client_tag);
  Buffer method;
  proto::put_return(method, channel.id, {outcome.code, outcome.text, next_exchange, hop.routing_key});
  // A hop without a body may have sent its input's claim on.
  if (const auto& claim = hop.stored.claim(); claim && hop.size_bytes != 0) {
    delivery->method.assign(method.begin() + proto::frame_head_bytes, method.end() - 1);
    put(delivery->header, proto::whole_frame(hop.header_frame).payload);
    delivery->key = claim->key;
    delivery->take_returned(std::move(hop.stored), outcome.no_queue_has_it);
  } else {
    delivery->frames = std::move(method);
    put(delivery->frames, hop.header_frame);
    proto::put_body_frames(delivery->frames, channel.id, hop.body, state_.frame_bytes_max);
  }
  lower_.hand_back(channel, std::move(delivery));
}

}  // namespace bellhop

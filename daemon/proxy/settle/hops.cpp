#include "daemon/proxy/settle/hops.h"

#include <tuple>

#include "config/plan_header.h"
#include "daemon/base/epoch.h"
#include "daemon/broker/reply_texts.h"
#include "daemon/pipeline/caller.h"
#include "daemon/pipeline/carried_expiration.h"
#include "daemon/pipeline/fill_in.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/next_stop.h"
#include "daemon/pipeline/park.h"
#include "daemon/pipeline/payload_modes.h"
#include "daemon/pipeline/reply.h"
#include "daemon/pipeline/sent_time.h"
#include "daemon/pipeline/stamp.h"
#include "daemon/pipeline/undo.h"
#include "daemon/proxy/channel/dropped_publishes.h"
#include "daemon/proxy/channel/named_input.h"
#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/channel/run_tracking.h"
#include "daemon/proxy/hop_input.h"
#include "daemon/proxy/settle/hop_inputs.h"
#include "proto/claim_frame.h"
#include "proto/reply_codes.h"
#include "proto/routing_slip.h"
#include "proto/table.h"

namespace bellhop {

namespace {

constexpr const char* one_channel_error =
    "INTERNAL_ERROR - the broker allows one channel a connection, and a hop needs a second: raise its "
    "channel_max";

// `context`: the fields of the slip as it is now, which replace those that were read.
bool keep_in_hop(const void* context, std::string_view name) {
  return !is_dropped_by_hop(name) && !proto::find_field(*static_cast<const Buffer*>(context), name);
}

bool keep_beside_carried(const void* context, std::string_view name) {
  return name != expiration_header && keep_in_hop(context, name);
}

bool keep_in_result(const void* context, std::string_view name) {
  return !is_run_header(name) && keep_in_hop(context, name);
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
  proto::ContentHeader borrowed = taken->header;
  borrowed.body_bytes = header.body_bytes;
  return borrowed;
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
RefusedHop refusal_of(const Republisher::Outcome& outcome, bool may_pass) {
  if (outcome.is_confirmed()) return RefusedHop::no;
  const bool is_for_good = outcome.kind == Republisher::Outcome::Kind::refused &&
                           outcome.code == proto::reply::precondition_failed && !may_pass;
  return is_for_good ? RefusedHop::for_good : RefusedHop::for_now;
}

}  // namespace

// What a hop is made of, while it is released.
struct Hops::Request {
  Channel& channel;
  PublishJob* job;  // null: bellhop makes the hop
  const std::shared_ptr<const Snapshot>& snapshot;
  const config::Plan& plan;
  proto::Publish publish;
  const proto::ContentHeader& header;
  uint64_t input_tag;    // that bellhop-ack names; 0 without that header
  const Input* input;    // of that tag; may be null
  NamedInput worked_on;  // the same, or without a tag the one that the slip leads to
  HopInput* taken;       // may be null

  bool is_park() const { return taken != nullptr && taken->is_park; }
  bool sends_input() const { return taken != nullptr && taken->sends_input; }
  // The header that counts for reply_to and correlation_id, unless that is the hop's own.
  std::optional<proto::ContentHeader> other_address() const {
    const bool has_original = taken != nullptr && taken->original;
    if (has_ticket(header)) return has_original ? taken->header : proto::ContentHeader{};
    if (has_original && worked_on.input != nullptr && worked_on.input->plan->answers) return taken->header;
    return {};
  }
  // Of a run that ends here. Both this sidecar and the one that started it must have `result: reply`.
  std::optional<Destination> caller(const Hop& hop, const MessageEvents& events) const {
    const NextStop& next = hop.next;
    const proto::ContentHeader address = other_address().value_or(header);
    const std::string_view reply_to = address.text(proto::reply_to);
    if (reply_to.empty() || next.was_finished || is_undo(next.fields)) return {};
    auto found = caller_of(next, worked_on.input != nullptr ? worked_on.input->plan.get() : nullptr, reply_to,
                           config::plans_reply_by_exchange(next.fields) ||
                               config::plans_reply_by_exchange(address.header_fields()));
    if (found.has_value() ==
        (config::plans_reply(next.fields) || config::plans_reply(address.header_fields())))
      return found;
    MessageFacts facts = read_facts(channel.id, hop.header, next.fields);
    facts.address = {"", std::string(reply_to)};
    events.report(event::CallerMissed{found ? "the sidecar that started the run lacks result: reply"
                                            : "this sidecar lacks result: reply"},
                  facts);
    return {};
  }
};

struct Hops::Refusal {
  uint16_t code;
  std::string text;
};

void Hops::release(Channel& channel, PublishJob& job) {
  if (!republisher_.is_available())
    return refusals_.refuse(channel, job, proto::reply::internal_error, one_channel_error);
  const proto::ContentHeader header = proto::decode_content_header(job.header()).value();
  const NamedInput worked_on = input_named_by(state_, channels_, channel, header);
  if (worked_on.how == NamedInput::How::gone && !worked_on.is_forwarded)
    return refusals_.refuse(channel, job, proto::reply::precondition_failed, NamedInput::gone_error);
  if (worked_on.how == NamedInput::How::wrongly) {
    return refusals_.refuse(
        channel, job, proto::reply::precondition_failed,
        "PRECONDITION_FAILED - bellhop-ack is not the tag of an unacknowledged delivery on this "
        "channel; set it to the input's delivery tag, as an integer",
        true);
  }
  const Input* const input = worked_on.tag != 0 ? worked_on.input : nullptr;
  if (input != nullptr) worked_on.channel->inputs.end_work(input->tag, state_.events);
  if (input != nullptr) clear_suspicion(state_.shared, *input);
  if (input != nullptr) note_match(state_, worked_on, header);

  const proto::Publish publish = proto::decode_publish(job.method()).value();
  const auto hop = std::make_shared<Hop>();
  hop->header = job.header();
  if (const auto refusal = start({channel, &job, job.snapshot, *job.plan, publish, header, worked_on.tag,
                                  input, worked_on, job.input.get()},
                                 hop))
    refusals_.refuse(channel, job, refusal->code, refusal->text);
}

void Hops::release_own(Channel& channel, const Input& input, HopInput& taken, const Reply* reply,
                       const std::shared_ptr<Hop>& hop) {
  const auto refuse = [&](uint16_t code, const std::string& text) {
    hop->own_done(&channel, {{Republisher::Outcome::Kind::refused, code, text}, {}, true});
  };
  if (taken.refused_code != 0) return refuse(taken.refused_code, taken.refused_text);
  proto::ContentHeader header = taken.header;
  header.body_bytes = 0;  // an empty body stands for the input's
  hop->header = taken.original->header;
  if (reply != nullptr) {
    const auto merged = header_of_reply(
        taken.header, proto::decode_content_header(proto::whole_frame(reply->header_frame).payload).value(),
        reply->ends_run);
    if (!merged) return refuse(proto::reply::precondition_failed, "the reply's headers are malformed");
    proto::put_frame(hop->header_frame, proto::frame_header, channel.id, *merged);
    hop->header = proto::whole_frame(hop->header_frame).payload;
    header = proto::decode_content_header(hop->header).value();
    hop->body = reply->body;
    taken.is_too_large = reply->is_too_large;
    if (reply->stored.claim()) hop->stored.borrowed(reply->stored.store(), *reply->stored.claim());
  }
  const proto::Publish publish{next_exchange, input.plan->pipeline};
  const config::Plan& plan =
      state_.snapshot->routing->find(publish.exchange, publish.routing_key, header.header_fields());
  const Request request{channel,   nullptr, state_.snapshot,      plan,  publish, header,
                        input.tag, &input,  {{&channel, &input}}, &taken};
  const auto refusal = republisher_.is_available() ? start(request, hop)
                                                   : Refusal{proto::reply::internal_error, one_channel_error};
  if (!refusal) return;
  state_.events.report(event::HopRefused{input.plan->pipeline, input.plan->step}, input);
  refuse(refusal->code, refusal->text);
}

std::optional<Hops::Refusal> Hops::start(const Request& request, const std::shared_ptr<Hop>& hop) {
  if (auto refusal = decide(request, hop->next)) return refusal;
  if (auto refusal = write(request, *hop)) return refusal;
  send(request, hop);
  return {};
}

// Finds the next stop, and whether the hop may go there.
std::optional<Hops::Refusal> Hops::decide(const Request& request, NextStop& next) {
  const auto& [channel, job, snapshot, plan, publish, header, input_tag, input, worked_on, taken] = request;
  if (taken != nullptr && taken->refused_code != 0) return Refusal{taken->refused_code, taken->refused_text};
  const config::RoutingTable& routing = *snapshot->routing;
  const config::PipelineStep step = input == nullptr ? config::PipelineStep{} : routing.step_of(*input->plan);
  // An acknowledgement has no headers of its own.
  const bool ends_early = !(job == nullptr && request.sends_input()) && asks_to_end(header.header_fields());
  auto found = request.is_park()
                   ? parked_stop(publish.routing_key)
                   : next_stop(with_slip(header, taken).header_fields(), publish.routing_key, step, routing,
                               proto::view(state_.uuids.next()), epoch_ms() / 1000, ends_early);
  if (!found) return Refusal{proto::reply::precondition_failed, "PRECONDITION_FAILED - " + found.error()};
  next = std::move(found.value());
  // The tag was not the client's when the hop arrived, so its body was treated as another input's.
  const bool needs_input =
      input != nullptr && input->plan->payload != config::PayloadMode::change && !request.sends_input();
  const bool is_anothers =
      job != nullptr && taken != nullptr && taken->place.tag != 0 &&
      (taken->place.tag != input_tag || taken->place.generation != worked_on.place().generation);
  if ((needs_input && input->copy) || is_anothers ||
      (taken != nullptr && taken->is_last && !next.is_finished)) {
    if (job != nullptr) job->refusal_may_pass = true;
    return Refusal{proto::reply::precondition_failed,
                   "PRECONDITION_FAILED - the hop came while an earlier one held its input: send it again"};
  }
  if (needs_input && header.body_bytes == 0 && !next.is_finished)
    return Refusal{
        proto::reply::internal_error,
        "INTERNAL_ERROR - there was no room for a copy of the input, so an empty result cannot stand for it"};
  if (!request.is_park() && !request.sends_input()) {
    std::string error = input_tag == 0 ? ackless_error(next, header, routing) : "";
    if (error.empty() && header.body_bytes == 0) error = unknown_step_error(next, worked_on.input);
    if (!error.empty()) {
      // PublishRefusals knows the step only by the input.
      if (next.pipeline != nullptr && worked_on.input == nullptr)
        state_.events.report(event::HopRefused{next.pipeline->name, next.result_of},
                             facts_of(channel.id, *job));
      return Refusal{proto::reply::precondition_failed, "PRECONDITION_FAILED - " + error};
    }
  }
  return {};
}

// Writes the message for the broker: the result, or a park. A slip that ends here has one only for a caller.
std::optional<Hops::Refusal> Hops::write(const Request& request, Hop& hop) {
  std::optional<Republisher::Message>& message = hop.message;
  NextStop& next = hop.next;
  HopInput* const taken = request.taken;
  hop.is_park = request.is_park();
  const bool may_expire = carries_expiration(next.pipeline) && request.header.has(proto::expiration);
  if (measures_waits(next.pipeline) || may_expire) proto::put_field(next.fields, sent_at_header, epoch_ms());
  if (request.sends_input() && (hop.is_park || taken->lost)) {
    const std::string queue = taken->original->attempt().queue;
    auto park = hop.is_park
                    ? park_of_input(*taken, next.to.routing_key,
                                    header_text(request.header.header_fields(), error_header))
                    : park_of_input(*taken, parked_queue_of(queue, state_.exclusive_queues.contains(queue)),
                                    taken->lost->reason);
    if (!park) return Refusal{proto::reply::content_too_large, park.error()};
    message = std::move(park.value());
    hop.is_park = true;
    hop.lost = taken->lost;
    return {};
  }
  hop.mandatory = request.publish.mandatory;
  if (next.is_finished) {
    auto caller = request.caller(hop, state_.events);
    if (!caller || (taken != nullptr && taken->is_last)) return {};
    next.to = std::move(*caller);
  }
  if (const auto address = request.other_address(); address && request.job != nullptr)
    keep_address_fields(next.fields, request.header, *address);
  if (!hop.is_park) keep_run_headers(next.fields, request.worked_on.input, request.header);
  // A worker that names another pipeline in its routing key takes the run there.
  if (next.pipeline != nullptr && request.job != nullptr &&
      request.publish.routing_key == next.pipeline->name &&
      config::plans_another(next.fields, next.pipeline->name)) {
    next.fields =
        fields_named(next.fields, [](std::string_view name) { return name != config::plan_header; });
    config::put_plan_header(next.fields, *next.pipeline);
  }
  if (next.pipeline != nullptr && next.pipeline->envelope)
    renew_envelope_id(next, taken != nullptr && taken->original ? taken->header : request.header);
  if (request.job != nullptr) hop.body = std::move(request.job->body);
  if (request.sends_input() || request.job != nullptr)
    hop.stored = std::move(request.sends_input() ? taken->stored : request.job->stored);
  if (request.sends_input() && request.header.body_bytes != 0 && !hop.stored.claim())
    put(hop.body, inline_payload_of(taken->original->body));
  message = {with_exchange(std::move(next.to), exchanges_.missing()), {}, {}, hop.is_park};
  message->is_for_caller = next.is_finished;
  if (put_hop(*message, hop, request)) return {};
  return Refusal{
      proto::reply::content_too_large,
      "the hop's content header is larger than the broker's frame_max, or its headers table is malformed"};
}

// Keeps what the report and the answer will need, and hands the message to the republisher.
void Hops::send(const Request& request, const std::shared_ptr<Hop>& hop) {
  std::optional<Republisher::Message>& message = hop->message;
  const auto& [channel, job, snapshot, plan, publish, header, input_tag, input, worked_on, taken] = request;
  NextStop& next = hop->next;
  if (hop->is_park) {
    hop->places.hop =
        place_of_park(state_, input, taken->sends_input ? taken->header : header, message->to.routing_key);
    if (input != nullptr) hop->parked_from = input->plan->queue;
  } else {
    hop->places = places_of_hop(state_, worked_on.input, with_slip(header, taken), next);
  }
  if (RunPlace& place = hop->places.hop; place && state_.config().traces)
    note_result(place->spans, header, hop->stored.claim());
  if (const auto* pipeline = std::exchange(next.pipeline, nullptr)) hop->pipeline = pipeline->name;
  hop->channel = channel.id;
  hop->generation = channel.generation;
  hop->input_place = worked_on.place();
  hop->is_input_by_slip = worked_on.how == NamedInput::How::by_slip;
  if (job != nullptr) {
    hop->running = std::move(job->running);
    hop->header_frame = std::move(job->header_frame);
  }
  if (hop->is_input_by_slip) {
    // Another sibling may have seemed its input when it began.
    const auto announced = std::exchange(hop->running, std::make_unique<InputIndex::Hop>(input->run->entry));
    if (announced != nullptr) announced->set(HopState::none);
    hop->running->set(HopState::under_way);
  } else if (hop->running != nullptr) {
    const auto& claim = hop->stored.claim();
    hop->running->set_body_hash(
        std::hash<std::string_view>{}(claim ? std::string_view(claim->xxh128) : as_text(hop->body)));
  }
  hop->size_bytes = header.body_bytes;
  hop->fell_back = job != nullptr && job->fell_back;
  hop->routing_key = publish.routing_key;
  hop->route = plan.name;
  hop->message_id = message ? std::string_view(message->message_id) : header.text(proto::message_id);
  if (message) {
    message->is_own = job == nullptr;
    hop->stored.sent();
    hop->memory = MemoryLease(memory_, MemoryUse::publish, message->frames.size() + hop->body.size());
  }
  if (channel.confirm && job != nullptr) hop->client_tag = tracker_.take_local_tag(channel);
  Channel& holder = input_tag != 0 ? *worked_on.channel : channel;
  if (&holder != &channel) hop->own_pending = Pending(channel.pending);
  take_from_worker(worked_on);
  hop->done = [this, &sent = *hop](Channel*, const Republisher::Outcome& outcome) {
    Channel* const alive = channels_.find(sent.channel, sent.generation);
    sent.own_pending.end();
    sent.memory.end();
    report(sent, outcome);
    if (sent.own_done) {
      sent.own_done(alive, outcome);
    } else {
      note_outcome(sent, outcome);
      if (alive != nullptr) answer(*alive, sent, outcome);
    }
    if (outcome.no_queue_has_it) sent.stored.undo();
  };
  republisher_.begin(holder, input_tag, hop);
}

// The worker's settlement of the input is judged by this outcome.
void Hops::note_outcome(Hop& hop, const Republisher::Outcome& outcome) const {
  const RefusedHop refusal =
      refusal_of(outcome, hop.is_park || (hop.fell_back && says_too_large(outcome.text)));
  if (hop.running != nullptr) {
    hop.running->set(refusal == RefusedHop::no        ? HopState::confirmed
                     : refusal == RefusedHop::for_now ? HopState::refused_for_now
                                                      : HopState::refused_for_good);
  }
  const auto [holder, input] = channels_.find_input(hop.input_place);
  if (input == nullptr) return;
  holder->inputs.note_refused_hop(input->tag, refusal, outcome.text);
  // The tag is the client's again, but a worker that has settled it meanwhile will not do so twice.
  if (hop.is_input_by_slip && (input->word != Word::none || !holder->replied.settle(input->tag, false))) {
    holder->inputs.find(input->tag)->word = Word::ack;
    holder->move(*input, InputState::awaits_hop, 0);
  }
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
  const auto plan = routing.plan_for_queue(next.pipeline->queue_of(next.result_of));
  if (plan == nullptr || plan->step.empty() || plan->payload == config::PayloadMode::change) return {};
  // A no_ack consumer has no tag to name. It was given the payload, and must send it.
  if (header.body_bytes != 0 && state_.queues_read_without_ack.contains(plan->queue)) return {};
  return error(config::show_payload_mode(plan->payload));
}

Result<Republisher::Message> Hops::park_of_input(const HopInput& input, std::string queue,
                                                 std::string_view reason) const {
  const Attempt attempt = input.original->attempt();
  const Bytes body = input.original->body;
  std::optional<std::string_view> routing_key;
  if (!is_parked_queue(attempt.queue)) routing_key = attempt.routing_key;
  Buffer frames;
  if (!put_park(frames, state_.private_channel_id, queue, attempt.header, body.size(), reason,
                state_.broker_user, state_.broker_frame_bytes_max, routing_key))
    return Error{
        "the input cannot be parked: its headers are malformed, or larger than the broker's frame_max"};
  proto::put_body_frames(frames, state_.private_channel_id, body, state_.broker_frame_bytes_max);
  return Republisher::Message{
      {"", std::move(queue)}, std::string(input.header.text(proto::message_id)), std::move(frames), true};
}

void Hops::report(Hop& hop, const Republisher::Outcome& outcome) const {
  const Bytes header = hop.header;
  const auto facts = [&] {
    MessageFacts read = read_facts(hop.channel, header, hop.next.fields);
    read.address = {std::string(next_exchange), hop.routing_key};
    if (hop.is_park || !hop.next.is_finished) read.sent_to = {outcome.to.exchange, outcome.to.routing_key};
    read.size_bytes = hop.size_bytes;
    read.route = hop.route;
    read.queue = hop.parked_from;
    read.message_id = hop.message_id;
    read.pipeline = hop.pipeline;
    read.next_step = hop.next.step;
    if (const auto& claim = hop.stored.claim())
      std::tie(read.store, read.key) = std::tie(claim->store, claim->key);
    return read;
  };
  const MessageEvents& events = state_.events;
  const NextStop& next = hop.next;
  if (!outcome.is_confirmed()) {
    const bool is_returned = outcome.kind == Republisher::Outcome::Kind::returned;
    events.report(event::HopFailed{hop.pipeline, next.result_of,
                                   is_returned ? HopOutcome::returned : HopOutcome::refused, hop.is_park,
                                   outcome.code, outcome.text},
                  facts);
  } else if (hop.is_park) {
    const std::string& queue = outcome.to.routing_key;
    events.report(hop.lost ? event::Parked{event::Parked::lost_input, park_reason_of(*hop.lost),
                                           hop.lost->reason, queue}
                           : event::Parked{event::Parked::asked, ParkReason::other,
                                           header_text(table_of(header), error_header), queue},
                  facts, std::move(hop.places.hop));
  } else {
    if (hop.places.start) events.report(event::Started{}, facts, std::move(hop.places.start));
    events.report(
        event::Hopped{hop.pipeline, next.result_of, next.step,
                      next.is_finished ? HopOutcome::finished : HopOutcome::forwarded, next.was_finished},
        facts, std::move(hop.places.hop));
  }
}

// Writes the message's frames and id. False: its header does not fit, or is malformed.
bool Hops::put_hop(Republisher::Message& message, const Hop& hop, const Request& request) {
  const config::Plan& plan = request.plan;
  const HopInput* const sent_on = request.sends_input() ? request.taken : nullptr;
  proto::ContentHeader header = request.header;
  if (sent_on != nullptr) keep_payload_properties(header, sent_on->header, sent_on->is_amqp10_claim);
  if (const auto address = request.other_address()) restore_reply_address(header, *address);
  const bool is_result = message.is_for_caller;
  if (is_result) set_encoded(header, proto::reply_to, {});
  Buffer fields =
      is_result ? fields_named(hop.next.fields, [](std::string_view name) { return !is_run_header(name); })
                : hop.next.fields;
  proto::HeaderEdits edits;
  edits.drop_user_id = put_renamed_fields(fields, header, state_.broker_user);
  if (!is_result && proto::find_field(header.header_fields(), attempt_header))
    proto::put_field(fields, attempt_header, int64_t{1});
  const bool may_carry =
      !is_result && !hop.is_park && carries_expiration(hop.next.pipeline) && !is_undo(fields);
  if (may_carry) carry_expiration(fields, edits, header);
  const std::optional<Claim>& claim = hop.stored.claim();
  proto::UuidGenerator::Text fresh_id{};
  message.message_id = fill_in(edits, plan, header, state_.uuids, fresh_id);
  const bool frame_it = sent_on == nullptr &&
                        needs_inline_prefix(plan.claim_check, proto::framing_of(hop.body),
                                            has_amqp10_body(header) || (is_result && is_direct(message.to)));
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
  Bytes sent_body = claim || frame_it    ? Bytes(body)
                    : sent_on != nullptr ? sent_on->original->body
                                         : Bytes(hop.body);
  // The caller of a direct reply may have no bellhop to remove its input's inline frame.
  if (sent_on != nullptr && is_result && is_direct(message.to) &&
      proto::framing_of(inline_payload_of(sent_body)) == proto::Framing::raw)
    sent_body = inline_payload_of(sent_body);
  edits.body_bytes = sent_body.size();
  edits.append = fields;
  edits.keep = is_result ? keep_in_result : may_carry ? keep_beside_carried : keep_in_hop;
  edits.keep_context = &hop.next.fields;
  const uint16_t id = state_.private_channel_id;
  Buffer& frames = message.frames;
  constexpr size_t spare_bytes = 128;  // for the method, and the frames' heads
  frames.reserve(hop.header.size() + fields.size() + sent_body.size() + spare_bytes);
  if (hop.is_park) {
    message.message_id = header.text(proto::message_id);  // a park gets no new one
    if (!put_asked_park(frames, id, message.to.routing_key, header, claim, sent_body.size(), state_))
      return false;
  } else {
    proto::put_publish(frames, id,
                       {message.to.exchange, message.to.routing_key, true, request.publish.immediate});
    if (!proto::put_content_header(frames, id, header, edits, state_.broker_frame_bytes_max)) return false;
  }
  proto::put_body_frames(frames, id, sent_body, state_.broker_frame_bytes_max);
  if (is_result) {
    const bool is_too_large = request.taken != nullptr && request.taken->is_too_large;
    message.rescue = results_.rescue_of(request.channel, request.worked_on.place(), message.to,
                                        header_in(frames), sent_body, request.snapshot, plan.claim_check);
    if (is_too_large) message.unsendable = direct_reply_error;
  }
  return true;
}

// Tells the client the outcome: by a confirm, else a failure by the channel's close.
void Hops::answer(Channel& channel, Hop& hop, const Republisher::Outcome& outcome) {
  const bool is_closed = channel.end.is_local() || channel.end.is_broker_closing();
  if (!outcome.is_confirmed() && (is_closed || !channel.confirm))
    report_dropped(state_, DropCause::refused, {.channel = channel.id});
  if (is_closed) return;
  const Destination& to = outcome.to;
  const bool is_returned = outcome.kind == Republisher::Outcome::Kind::returned;
  if (const auto& claim = hop.stored.claim();
      claim && !outcome.is_confirmed() && !is_returned && !outcome.no_queue_has_it)
    tracker_.nacked().add(*claim);
  if (is_returned && hop.mandatory) hand_back(channel, hop, next_exchange, outcome);
  if (!outcome.is_confirmed()) {
    const uint16_t code = is_returned         ? proto::reply::no_route
                          : outcome.code != 0 ? outcome.code
                                              : proto::reply::internal_error;
    const std::string text = "the hop to exchange '" + to.exchange + "', routing key '" + to.routing_key +
                             "' failed: " + outcome.text;
    if (!channel.confirm) return closing_.close(channel, code, text, proto::method::basic_publish);
    state_.explain_nack(channel.id, hop.client_tag, code, text);
  }
  if (channel.confirm) tracker_.settle_local(channel, hop.client_tag, !outcome.is_confirmed());
}

void Hops::return_unroutable(Channel& channel, PublishJob& job, uint64_t client_tag) {
  Hop hop;
  hop.client_tag = client_tag;
  hop.routing_key = proto::decode_publish(job.method()).value().routing_key;
  hop.size_bytes = proto::decode_content_header(job.header()).value().body_bytes;
  hop.header_frame = std::move(job.header_frame);
  hop.body = std::move(job.body);
  hop.stored = std::move(job.stored);
  hop.stored.sent();
  hand_back(channel, hop, "",
            {{Republisher::Outcome::Kind::returned, proto::reply::no_route, "NO_ROUTE"}, {}, true});
}

// basic.return with the client's own publish: its exchange, key, headers and body.
void Hops::hand_back(Channel& channel, Hop& hop, std::string_view exchange,
                     const Republisher::Outcome& outcome) {
  auto delivery = std::make_shared<Delivery>();
  delivery->channel = channel.id;
  delivery->generation = channel.generation;
  delivery->kind = DeliveryKind::returned;
  delivery->no_ack = true;
  delivery->client_tag = hop.client_tag;
  if (hop.client_tag != 0) channel.confirms.await_return(hop.client_tag);
  Buffer method;
  proto::put_return(method, channel.id, {outcome.code, outcome.text, exchange, hop.routing_key});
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

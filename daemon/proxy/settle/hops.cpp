#include "daemon/proxy/settle/hops.h"

#include <tuple>

#include "config/plan_header.h"
#include "config/queue_names.h"
#include "daemon/base/epoch.h"
#include "daemon/broker/reply_texts.h"
#include "daemon/pipeline/caller.h"
#include "daemon/pipeline/fill_in.h"
#include "daemon/pipeline/hop.h"
#include "daemon/pipeline/park.h"
#include "daemon/pipeline/payload_modes.h"
#include "daemon/pipeline/reply.h"
#include "daemon/pipeline/stamp.h"
#include "daemon/proxy/channel/dropped_publishes.h"
#include "daemon/proxy/channel/named_input.h"
#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/settle/hop_inputs.h"
#include "proto/claim_frame.h"
#include "proto/reply_codes.h"

namespace bellhop {

namespace {

constexpr const char* one_channel_error =
    "INTERNAL_ERROR - the broker allows one channel a connection, and a hop needs a second: raise its "
    "channel_max";
constexpr const char* unfit_header_error =
    "the hop's content header is larger than the broker's frame_max, or its headers table is malformed";

HopRefusal unmet_precondition(const std::string& text) {
  return {proto::reply::precondition_failed, "PRECONDITION_FAILED - " + text};
}

ParkReason park_reason_of(const FetchFailure& failure) {
  if (failure.kind == FetchFailure::Kind::corrupt) return ParkReason::corrupt;
  if (failure.kind == FetchFailure::Kind::unreadable) return ParkReason::other;
  return failure.kind == FetchFailure::Kind::missing ? ParkReason::missing : ParkReason::bad_key;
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
  const proto::Publish& publish;
  const ParsedHeader& header;
  Bytes body;           // the worker's, unless that is stored or dropped
  uint64_t body_bytes;  // of the worker's in any case
  const NamedInput& named;
  HopInput& taken;

  // The input that the hop settles. May be null.
  const Input* input() const { return named.tag != 0 ? named.input : nullptr; }
  bool is_ack() const { return job == nullptr && taken.sends_input; }
  const ParsedHeader& header_with_slip() const {
    return taken.borrows_slip ? taken.original->header : header;
  }
  // The header that counts for reply_to and correlation_id. Null: the hop's own does.
  const proto::ContentHeader* other_address() const {
    static const proto::ContentHeader none;
    if (job == nullptr) return nullptr;
    if (taken.original == nullptr) return has_ticket(header) ? &none : nullptr;
    const bool may_have_caller = named.input != nullptr && named.input->plan->answers;
    return may_have_caller || has_ticket(header) ? &taken.original->header : nullptr;
  }
};

void Hops::release(Channel& channel, PublishJob& job) {
  if (!republisher_.is_available())
    return refusals_.refuse(channel, job, proto::reply::internal_error, one_channel_error);
  const ParsedHeader header(job.header());
  const NamedInput named = input_named_by(state_, channels_, channel, header);
  report_match(state_, channel, job, named);
  if (named.rule == HopRule::gone)
    return refusals_.refuse(channel, job, proto::reply::precondition_failed, NamedInput::gone_error);
  if (named.rule == HopRule::bad_tag) {
    return refusals_.refuse(
        channel, job, proto::reply::precondition_failed,
        "PRECONDITION_FAILED - bellhop-ack is not the tag of an unacknowledged delivery on this "
        "channel; set it to the input's delivery tag, as an integer",
        true);
  }
  if (named.tag != 0 && named.input != nullptr) {
    named.channel->inputs.end_work(named.tag, state_.events);
    clear_suspicion(state_.shared, *named.input);
    note_match(state_, named, header);
  }
  const proto::Publish publish = proto::decode_publish(job.method()).value();
  HopInput nothing;
  const Request request{
      channel, &job,     job.snapshot,      *job.plan, publish,
      header,  job.body, header.body_bytes, named,     job.input != nullptr ? *job.input : nothing};
  request.taken.fresh_run_id = job.fresh_run_id;
  const auto hop = std::make_shared<Hop>();
  hop->header = job.header();
  auto refusal = request.taken.refusal ? request.taken.refusal : write(request, *hop);
  if (refusal) return refusals_.refuse(channel, job, refusal->code, refusal->text);

  hop->header_frame = std::move(job.header_frame);
  if (!hop->frames.empty()) hop->body = std::move(job.body);
  if (request.taken.sends_input && !hop->frames.empty() && !hop->is_park && header.body_bytes != 0 &&
      !hop->stored.claim())
    put(hop->body, inline_payload_of(request.taken.body()));
  hop->mandatory = publish.mandatory && !(hop->is_park && request.taken.sends_input);
  hop->fell_back = job.fell_back;
  hop->input_place = named.place();
  hop->is_input_by_slip = named.rule == HopRule::slip;
  hop->running = std::move(job.running);
  if (hop->is_input_by_slip) {
    // Another sibling may have seemed its input when it began.
    const auto announced =
        std::exchange(hop->running, std::make_unique<InputIndex::Hop>(named.input->run->entry, named.rule));
    if (announced != nullptr) announced->set(HopState::none);
    hop->running->set(HopState::under_way);
  }
  hop->confirm = {channel.id, channel.generation, channel.confirm ? tracker_.take_local_tag(channel) : 0};
  if (named.tag != 0 && named.channel != &channel) hop->own_pending = Pending(channel.pending);
  ignore_workers_settlement(named);
  hop->done = [this, &sent = *hop](const Republisher::Outcome& outcome) { end(sent, outcome); };
  send(request, hop);
}

std::optional<HopRefusal> Hops::release_own(Channel& channel, const Input& input, HopInput& taken,
                                            const Reply* reply, const std::shared_ptr<Hop>& hop) {
  if (taken.refusal) return taken.refusal;
  hop->kind = Hop::Kind::own_hop;
  hop->confirm.channel = channel.id;
  hop->header = taken.original->header_payload;
  std::optional<ParsedHeader> replied;
  if (reply != nullptr) {
    const auto merged =
        header_of_reply(taken.original->header,
                        proto::decode_content_header(proto::whole_frame(reply->header_frame).payload).value(),
                        reply->ends_run);
    if (!merged) return HopRefusal{proto::reply::precondition_failed, "the reply's headers are malformed"};
    proto::put_frame(hop->header_frame, proto::frame_header, channel.id, *merged);
    hop->header = proto::whole_frame(hop->header_frame).payload;
    replied.emplace(hop->header);
    taken.is_too_large = reply->is_too_large;
    taken.fresh_run_id = reply->fresh_run_id;
    if (reply->stored.claim()) taken.stored.borrowed(reply->stored.store(), *reply->stored.claim());
  }
  const ParsedHeader& header = replied ? *replied : taken.original->header;
  const proto::Publish publish{next_exchange, input.plan->pipeline};
  const config::Plan& plan = state_.snapshot->routing->find(next_exchange, publish.routing_key, header.table);
  const NamedInput named{{&channel, &input}, HopRule::tag_alone, input.tag};
  const Bytes body = reply != nullptr ? reply->body : Bytes{};
  const uint64_t body_bytes = replied ? header.body_bytes : 0;
  const Request request{channel, nullptr, state_.snapshot, plan,  publish,
                        header,  body,    body_bytes,      named, taken};
  auto refusal = republisher_.is_available() ? write(request, *hop)
                                             : HopRefusal{proto::reply::internal_error, one_channel_error};
  refusal ? state_.events.report(event::HopRefused{input.plan->pipeline, input.plan->step}, input)
          : send(request, hop);
  return refusal;
}

// Finds the next stop, and whether the hop may go there.
std::optional<HopRefusal> Hops::decide(const Request& request, NextStop& next) {
  const auto& [channel, job, snapshot, plan, publish, header, body, body_bytes, named, taken] = request;
  const Input* const input = request.input();
  if (!taken.is_park) {
    const config::RoutingTable& routing = *snapshot->routing;
    const KnownFields& slipped = request.header_with_slip();
    const auto fresh_run_id = slipped.is_in_run() ? proto::UuidGenerator::Text{} : state_.uuids.next();
    auto found = next_stop(slipped, publish.routing_key,
                           input != nullptr ? routing.step_of(*input->plan) : config::PipelineStep{}, routing,
                           taken.fresh_run_id.empty() ? proto::view(fresh_run_id) : taken.fresh_run_id,
                           epoch_ms() / 1000, !request.is_ack() && asks_to_end(header.table));
    if (!found) return unmet_precondition(found.error());
    next = std::move(found.value());
  }
  // The tag was not the client's when the hop arrived, so its body was treated as another input's.
  const bool needs_input =
      input != nullptr && input->plan->payload != config::PayloadMode::change && !taken.sends_input;
  const bool is_anothers = taken.place.tag != 0 && (taken.place.tag != named.tag ||
                                                    taken.place.generation != named.place().generation);
  if ((needs_input && input->copy) || is_anothers || (taken.is_last && !next.is_finished)) {
    if (job != nullptr) job->refusal_may_pass = true;
    return unmet_precondition("the hop came while an earlier one held its input: send it again");
  }
  if (needs_input && body_bytes == 0 && !next.is_finished)
    return HopRefusal{
        proto::reply::internal_error,
        "INTERNAL_ERROR - there was no room for a copy of the input, so an empty result cannot stand for it"};
  if (taken.is_park || taken.sends_input) return {};
  std::string error = named.tag == 0 ? ackless_error(next, request) : "";
  if (error.empty() && body_bytes == 0) error = unknown_step_error(next, named.input);
  if (error.empty()) return {};
  // PublishRefusals knows the step only by the input.
  if (next.pipeline != nullptr && named.input == nullptr)
    state_.events.report(event::HopRefused{next.pipeline->name, next.result_of}, facts_of(channel.id, *job));
  return unmet_precondition(error);
}

// For a run that ends here. Both this sidecar and the one that started it must have `result: reply`.
std::optional<Destination> Hops::find_caller(const Request& request, const Hop& hop) const {
  const NextStop& next = hop.next;
  const proto::ContentHeader* address = request.other_address();
  if (address == nullptr) address = &request.header;
  const std::string_view reply_to = address->text(proto::reply_to);
  if (reply_to.empty() || next.was_finished || next.is_undoing) return {};
  const auto is_planned = [&](auto says_so) {
    return says_so(next.fields) || says_so(address->header_fields());
  };
  const Input* const input = request.named.input;
  auto found = caller_of(next, input != nullptr ? input->plan.get() : nullptr, reply_to,
                         is_planned(config::plans_reply_by_exchange));
  if (found.has_value() == is_planned(config::plans_reply)) return found;
  MessageFacts facts = read_facts(request.channel.id, hop.header, next.fields);
  facts.address = {"", std::string(reply_to)};
  state_.events.report(event::CallerMissed{found ? "the sidecar that started the run lacks result: reply"
                                                 : "this sidecar lacks result: reply"},
                       facts);
  return {};
}

// Writes the message for the broker. A run that ends here has one only for a caller.
std::optional<HopRefusal> Hops::write(const Request& request, Hop& hop) {
  const auto& [channel, job, snapshot, plan, publish, header, body, body_bytes, named, taken] = request;
  NextStop& next = hop.next;
  if (auto refusal = decide(request, next)) return refusal;
  if (taken.is_park || taken.lost) return write_park(request, hop);
  if (next.is_finished) {
    auto caller = find_caller(request, hop);
    if (!caller || taken.is_last) return {};
    next.to = std::move(*caller);
  }
  if (!request.is_ack()) keep_run_headers(next.fields, named.input, header);
  // A worker that names another pipeline in its routing key takes the run there.
  if (next.pipeline != nullptr && job != nullptr && publish.routing_key == next.pipeline->name &&
      config::plans_another(next.fields, next.pipeline->name)) {
    next.fields =
        fields_named(next.fields, [](std::string_view name) { return name != config::plan_header; });
    config::put_plan_header(next.fields, *next.pipeline);
  }
  hop.stored = std::move(taken.sends_input || job == nullptr ? taken.stored : job->stored);
  Republish message =
      hop_of({header, taken.original != nullptr ? taken.original->header : header, request.other_address(),
              taken.sends_input ? BodyFrom::input : BodyFrom::worker, taken.sends_input ? taken.body() : body,
              hop.stored.claim(), taken.is_amqp10_claim},
             next, plan.claim_check, state_.broker_user, epoch_ms());
  message.is_immediate = publish.immediate;
  proto::UuidGenerator::Text fresh_id{};
  fill_in(message, plan, header, state_.uuids, fresh_id);
  hop.filled_message_id = message.message_id;
  if (!republisher_.write(hop, message))
    return HopRefusal{proto::reply::content_too_large, unfit_header_error};
  if (!next.is_finished) return {};
  hop.is_for_caller = true;
  hop.rescue =
      results_.rescue_of(channel, named.place(), header_text(next.fields, proto::slip_id_header), hop.to,
                         proto::header_in(hop.frames), message.body(), snapshot, plan.claim_check);
  if (taken.is_too_large) hop.unsendable = direct_reply_error;
  return {};
}

// The HTTP door asks for a park, with the reason in its header, or the input's payload is lost.
std::optional<HopRefusal> Hops::write_park(const Request& request, Hop& hop) {
  const HopInput& taken = request.taken;
  const Attempt* const input = taken.sends_input ? taken.original.get() : nullptr;
  hop.is_park = true;
  hop.lost = taken.lost;
  // Only a parked queue's name tells `replay` where its messages belong.
  std::string queue(taken.lost ? taken.original->queue : request.publish.routing_key);
  if (taken.lost || !is_parked_queue(queue)) queue = state_.parked_queue_for(queue);
  const ParsedHeader& header = input != nullptr ? input->header : request.header;
  Republish park({"", queue}, header, input != nullptr ? input->body() : request.body);
  std::string_view reason;
  std::optional<std::string_view> routing_key;
  if (input != nullptr) {
    reason = taken.lost ? taken.lost->reason : header_text(request.header.table, error_header);
    if (!is_parked_queue(input->queue)) routing_key = input->routing_key;
  } else {
    park.drops = [](std::string_view name) {
      return name == ack_header || name == park_cause_header || is_claim_header(name);
    };
    if (const auto* const address = request.other_address()) restore_reply_address(park.header, *address);
    hop.stored = std::move(request.job->stored);
    if (hop.stored.claim()) {
      park.set_claim(*hop.stored.claim());
    } else if (needs_inline_prefix(request.plan.claim_check, proto::framing_of(park.body()),
                                   has_amqp10_body(header))) {
      park.set_body(proto::claim_inline_prefix, park.body());
    }
  }
  hop.places =
      std::make_unique<HopPlaces>(HopPlaces{{}, place_of_park(state_, request.input(), header, queue)});
  if (request.input() != nullptr) hop.parked_from = request.input()->plan->queue;
  hop.filled_message_id = header.text(proto::message_id);
  park = park_of(std::move(park), reason, state_.private_channel(), routing_key);
  if (republisher_.write(hop, park)) return {};
  return HopRefusal{
      proto::reply::content_too_large,
      input == nullptr
          ? unfit_header_error
          : "the input cannot be parked: its headers are malformed, or larger than the broker's frame_max"};
}

// Keeps what the report will need, and hands the hop to the republisher.
void Hops::send(const Request& request, const std::shared_ptr<Hop>& hop) {
  const NamedInput& named = request.named;
  if (!hop->is_park)
    hop->places =
        places_of_hop(state_, named.input, request.header_with_slip(), request.body_bytes, hop->next);
  if (hop->places != nullptr && hop->places->hop) {
    RunPlace& place = hop->places->hop;
    if (state_.config().traces) note_result(place->spans, request.header, hop->stored.claim());
    add_stores_of_hop(state_, *hop->places,
                      (named.input != nullptr ? *named.channel : request.channel).inputs, named.input,
                      hop->stored.claim());
    if (hop->is_park || (hop->next.is_undoing && hop->next.step == config::failed_step))
      add_failed_store(state_, place);
    // UnsentResults stores a large answer that its caller cannot get.
    if (const config::ClaimCheck& rule = request.plan.claim_check;
        hop->is_for_caller && rule.offloads() && hop->frames.size() >= rule.threshold_bytes)
      add_own_store(state_, *place, rule.store);
  }
  if (const auto* pipeline = std::exchange(hop->next.pipeline, nullptr)) hop->pipeline = pipeline->name;
  hop->size_bytes = request.body_bytes;
  hop->routing_key = request.publish.routing_key;
  hop->route = request.plan.name;
  hop->stored.sent();
  if (!hop->frames.empty())
    hop->memory = MemoryLease(memory_, MemoryUse::publish, hop->frames.size() + hop->body.size());
  republisher_.begin(named.tag != 0 ? *named.channel : request.channel, named.tag, hop);
}

void Hops::end(Hop& hop, const Republisher::Outcome& outcome) {
  hop.own_pending.end();
  hop.memory.end();
  report(hop, outcome);
  if (hop.kind == Hop::Kind::clients_hop) {
    note_outcome(hop, outcome);
    if (Channel* const channel = channels_.find(hop.confirm.channel, hop.confirm.generation))
      answer(*channel, hop, outcome);
  }
  if (outcome.no_queue_has_it) hop.stored.undo();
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
  if (input != nullptr) holder->inputs.note_refused_hop(input->tag, refusal, outcome.text);
}

// Under `payload: read` and `none` only bellhop-ack finds the payload. Empty: this hop does not need it.
std::string Hops::ackless_error(const NextStop& next, const Request& request) const {
  const auto error = [](const char* mode) {
    return std::string("with payload: ") + mode +
           " the hop needs the header bellhop-ack: set it to the input's delivery tag";
  };
  if (request.body_bytes == 0 && proto::find_field(request.header.table, payload_size_header))
    return error("none");
  if (next.pipeline == nullptr || (next.pipeline->step_options.empty() && state_.config().queues.empty()))
    return {};
  const auto plan = request.snapshot->routing->plan_for_queue(next.pipeline->queue_of(next.result_of));
  if (plan == nullptr || plan->step.empty() || plan->payload == config::PayloadMode::change) return {};
  // A no_ack consumer has no tag to name. It was given the payload, and must send it.
  if (request.body_bytes != 0 && state_.queues_read_without_ack.contains(plan->queue)) return {};
  return error(config::show_payload_mode(plan->payload));
}

void Hops::report(Hop& hop, const Republisher::Outcome& outcome) const {
  const Bytes header = hop.header;
  const auto facts = [&] {
    MessageFacts read = read_facts(hop.confirm.channel, header, hop.next.fields);
    read.address = {std::string(next_exchange), hop.routing_key};
    if (hop.is_park || !hop.next.is_finished) read.sent_to = {hop.to.exchange, hop.to.routing_key};
    read.size_bytes = hop.size_bytes;
    read.route = hop.route;
    read.queue = hop.parked_from;
    if (!hop.filled_message_id.empty()) read.message_id = hop.filled_message_id;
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
    const std::string& queue = hop.to.routing_key;
    events.report(hop.lost ? event::Parked{event::Parked::lost_input, park_reason_of(*hop.lost),
                                           hop.lost->reason, queue}
                           : event::Parked{event::Parked::asked, ParkReason::other,
                                           header_text(table_of(header), error_header), queue},
                  facts, std::move(hop.places->hop));
  } else {
    if (hop.places != nullptr && hop.places->start)
      events.report(event::Started{}, facts, std::move(hop.places->start));
    events.report(
        event::Hopped{hop.pipeline, next.result_of, next.step,
                      next.is_finished ? HopOutcome::finished : HopOutcome::forwarded, next.was_finished},
        facts, hop.places != nullptr ? std::move(hop.places->hop) : std::nullopt);
  }
}

// Tells the client the outcome: by a confirm, else a failure by the channel's close.
void Hops::answer(Channel& channel, Hop& hop, const Republisher::Outcome& outcome) {
  const bool is_closed = channel.end.is_local() || channel.end.is_broker_closing();
  if (!outcome.is_confirmed() && (is_closed || !channel.confirm))
    report_dropped_refusal(state_, "the hop failed with " + outcome.text, read_facts(channel.id, hop.header));
  if (is_closed) return;
  const Destination& to = hop.to;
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
    state_.explain_nack(channel.id, hop.confirm.tag, code, text);
  }
  if (channel.confirm) tracker_.settle_local(channel, hop.confirm.tag, !outcome.is_confirmed());
}

void Hops::return_unroutable(Channel& channel, PublishJob& job, uint64_t client_tag) {
  Hop hop;
  hop.confirm.tag = client_tag;
  hop.routing_key = proto::decode_publish(job.method()).value().routing_key;
  hop.size_bytes = proto::decode_content_header(job.header()).value().body_bytes;
  hop.header_frame = std::move(job.header_frame);
  hop.body = std::move(job.body);
  hop.stored = std::move(job.stored);
  hop.stored.sent();
  hand_back(channel, hop, "",
            {{Republisher::Outcome::Kind::returned, proto::reply::no_route, "NO_ROUTE"}, true});
}

// basic.return with the client's own publish: its exchange, key, headers and body.
void Hops::hand_back(Channel& channel, Hop& hop, std::string_view exchange,
                     const Republisher::Outcome& outcome) {
  if (hop.confirm.tag != 0) channel.confirms.await_return(hop.confirm.tag);
  Buffer frames;
  proto::put_return(frames, channel.id, {outcome.code, outcome.text, exchange, hop.routing_key});
  DeliveryContent content;
  // A hop without a body may have sent its input's claim on.
  if (const auto& claim = hop.stored.claim(); claim && hop.size_bytes != 0) {
    ClaimContent& returned = content.emplace<ClaimContent>();
    put(returned.message.method, proto::whole_frame(frames).payload);
    put(returned.message.header, proto::whole_frame(hop.header_frame).payload);
    returned.key = claim->key;
    returned.take_returned(std::move(hop.stored), outcome.no_queue_has_it);
  } else {
    put(frames, hop.header_frame);
    proto::put_body_frames(frames, channel.id, hop.body, state_.frame_bytes_max);
    content = RelayedContent{std::move(frames)};
  }
  lower_.hand_back(
      channel, std::make_shared<Delivery>(
                   DeliverySource{channel.id, channel.generation, state_.meter.now_ms},
                   Settlement{.kind = DeliveryKind::returned, .no_ack = true, .client_tag = hop.confirm.tag},
                   std::move(content)));
}

}  // namespace bellhop

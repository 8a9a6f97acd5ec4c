#include "daemon/proxy/deliver/arrivals.h"

#include <algorithm>
#include <utility>

#include "config/plan_header.h"
#include "config/queue_names.h"
#include "daemon/base/epoch.h"
#include "daemon/log/trouble.h"
#include "daemon/pipeline/caller.h"
#include "daemon/pipeline/carried_expiration.h"
#include "daemon/pipeline/celery.h"
#include "daemon/pipeline/identity.h"
#include "daemon/pipeline/payload_modes.h"
#include "daemon/pipeline/reply.h"
#include "daemon/pipeline/stamp.h"
#include "daemon/pipeline/undo.h"
#include "daemon/proxy/channel/encrypted_inputs.h"
#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/channel/run_tracking.h"
#include "daemon/proxy/context/local_link.h"
#include "daemon/proxy/deliver/redeliveries.h"
#include "proto/amqp10/carried_fields.h"
#include "proto/routing_slip.h"

namespace bellhop {

namespace {

constexpr uint64_t unread_ms_max = 5000;
constexpr uint64_t batch_pause_ms = 100, batch_count_max = 1000, batch_bytes_max = uint64_t{4} << 20;

constexpr const char* packed_error =
    "it packs several messages (springBatchFormat), and a step with advance: reply takes one reply: "
    "publish them one by one, or use advance: ack";

// Views into the method and the channel's books.
struct Origin {
  std::string_view queue, exchange, routing_key;
  bool is_redelivered;
  uint32_t consumer = 0;
};

Origin origin_of(const Channel& channel) {
  const DeliveryAssembly& out = channel.out;
  if (out.kind == DeliveryKind::get_ok) {
    const proto::GetOk got = proto::decode_get_ok(out.method.payload()).value();
    const proto::Get* const asked = channel.awaited.oldest_get();
    if (asked == nullptr) return {{}, got.exchange, got.routing_key, got.redelivered};
    return {asked->queue, got.exchange, got.routing_key, got.redelivered};
  }
  const proto::Deliver deliver = proto::decode_deliver(out.method.payload()).value();
  const Consumer* const consumer = channel.consumers.source_of(deliver.consumer_tag);
  if (consumer == nullptr) return {{}, deliver.exchange, deliver.routing_key, deliver.redelivered};
  return {consumer->queue, deliver.exchange, deliver.routing_key, deliver.redelivered, consumer->serial};
}

Buffer frame_of(uint8_t type, uint16_t channel, Bytes payload) {
  Buffer frame;
  frame.reserve(payload.size() + proto::frame_overhead_bytes);
  proto::put_frame(frame, type, channel, payload);
  return frame;
}

// In basic.deliver and basic.get-ok alike, `redelivered`, the exchange and the routing key follow each other.
void readdress(Channel& channel, const Attempt& attempt, std::string_view routing_key) {
  const Bytes method = channel.out.method.payload();
  const Origin origin = origin_of(channel);
  const auto begin = static_cast<size_t>(as_bytes(origin.exchange).data() - method.data()) - 1;
  Buffer restored;
  put(restored, method.first(begin));
  if (attempt.has_waited) restored.back() |= 1U;
  put_shortstr(restored, attempt.exchange);
  put_shortstr(restored, routing_key);
  put(restored, method.subspan(begin + 2 + origin.exchange.size() + origin.routing_key.size()));
  channel.out.method.replace(frame_of(proto::frame_method, channel.id, restored));
}

// Returns the wait, if it is known and not negative.
std::optional<uint64_t> report_wait(const MessageEvents& events, const Channel& channel,
                                    const Attempt& attempt, bool is_redelivered) {
  const DeliveryAssembly& out = channel.out;
  const auto facts = [&channel] { return facts_of_arrival(channel); };
  const int64_t due_at_ms = attempt.wait.due_at_ms;
  if (due_at_ms > 0) events.report(event::RetryReturned{attempt.queue, due_at_ms - epoch_ms()}, facts);
  // A redelivery's wait includes an earlier worker's time.
  if (is_redelivered || out.plan == nullptr || out.plan->step.empty()) return std::nullopt;
  const int64_t since_ms = attempt.has_waited ? due_at_ms : attempt.header.sent_at_ms;
  if (since_ms <= 0) return std::nullopt;
  // The sender's clock may be ahead.
  const int64_t now_ms = epoch_ms();
  const auto wait_ms = now_ms >= since_ms ? std::optional<uint64_t>(now_ms - since_ms) : std::nullopt;
  events.report(event::Waited{*out.plan, wait_ms.value_or(0)}, facts);
  return wait_ms;
}

// The first delivery starts the clock of a message's expiration.
uint32_t expires_in_ms(const Attempt& attempt) {
  const auto life_ms = attempt.wait.expires_at_ms != 0
                           ? attempt.wait.expires_at_ms - epoch_ms()
                           : proto::decimal_integer(attempt.header.text(proto::expiration));
  return static_cast<uint32_t>(
      std::clamp<int64_t>(life_ms.value_or(Input::never_expires), 0, Input::never_expires));
}

// The waiting copy has no expiration that the broker could see. Earlier releases wrote `expires-at` after a
// refused hop too: such a wait is for the first attempt, or ends after that time.
bool has_expired(const Attempt& attempt) {
  const WaitFacts& wait = attempt.wait;
  return wait.expires_at_ms != 0 && attempt.number > 1 && wait.due_at_ms <= wait.expires_at_ms &&
         wait.expires_at_ms <= epoch_ms();
}

GetRule rule_of_get(const DeliveryAssembly& out, const Attempt& attempt,
                    const config::RoutingTable& routing) {
  const config::QueuePlan& plan = *out.plan;
  const auto undo = undo_of(attempt.header.table, plan, routing, {}, {});
  // An undo that is due but impossible counts too: its dead letter says why.
  return {plan.payload,
          attempt.number,
          std::ssize(plan.retry_ms) + 1,
          std::string(attempt.last_reason),
          !undo || undo.value().has_value(),
          plan.is_undo_step,
          plan.advance,
          plan.timeout_ms,
          out.tag};
}

// Only the plan header names a slip's pipeline. Without one, a slip counts as this pipeline's unless its
// steps fit only another: it may have steps that were removed since.
bool has_slip_for(const config::QueuePlan& plan, const KnownFields& header, const config::Config& config) {
  if (header.step.empty() || header.step != plan.step) return false;
  if (const std::string named = config::planned_pipeline(header.plan.value_or("")); !named.empty())
    return named == plan.pipeline;
  const std::vector<std::string> steps = proto::split_route(header.slip.route);
  bool fits_another = false;
  for (const config::Pipeline& pipeline : config.pipelines) {
    if (!std::ranges::all_of(steps, [&](const auto& step) { return pipeline.has_stop(step); })) continue;
    if (pipeline.name == plan.pipeline) return true;
    fits_another = true;
  }
  return !fits_another;
}

// For a step whose queue has other publishers too. A message that was sent to the step through the pipeline's
// exchange is meant for the pipeline. A replay does not use that exchange, so a header remembers it.
bool starts_run_at(const config::QueuePlan& plan, const Attempt& attempt) {
  if (plan.is_undo_step || attempt.routing_key != plan.step || carries_slip(attempt.header.table))
    return false;
  return attempt.exchange == plan.pipeline ||
         (config::is_return_exchange_of(attempt.exchange, plan.queue) &&
          header_text(attempt.header.table, starts_run_header) == plan.pipeline);
}

void mark_as_start(Channel& channel, Attempt& attempt, size_t frame_bytes_max) {
  HeaderRewrite marked(attempt.header);
  marked.set(starts_run_header, channel.out.plan->pipeline);
  const auto payload = marked.payload(frame_bytes_max);
  if (!payload) return;
  channel.out.header.replace(frame_of(proto::frame_header, channel.id, *payload));
  attempt.replace_header(*payload);
}

// A step's queue may also have messages that are not its pipeline's.
void choose_plan(Channel& channel, Attempt& attempt, const SessionState& state) {
  std::shared_ptr<const config::QueuePlan>& plan = channel.out.plan;
  if (plan->is_existing_queue ? has_slip_for(*plan, attempt.header, state.config())
                              : !plan->is_undo_step || carries_slip(attempt.header.table))
    return;
  if (starts_run_at(*plan, attempt)) return mark_as_start(channel, attempt, state.frame_bytes_max);
  plan = std::shared_ptr(plan->without_slip);
}

}  // namespace

// Only a header tells a stream's deliveries, and a publisher can write that too. A stream's consumer needs a
// prefetch, which has 16 bits.
bool Arrivals::may_be_of_stream(const Channel& channel, const Attempt& attempt) const {
  const DeliveryAssembly& out = channel.out;
  return out.kind == DeliveryKind::deliver && out.plan->advance == config::Advance::publish &&
         proto::find_field(attempt.header.table, "x-stream-offset") && !topology_.is_bound(out.plan->queue) &&
         channel.inputs.size() < UINT16_MAX * channel.consumers.size();
}

bool Arrivals::awaits_step(Channel& channel, const Attempt& attempt) const {
  DeliveryAssembly& out = channel.out;
  const bool is_of_step = out.plan != nullptr && !out.plan->step.empty();
  if (is_of_step && !out.plan->is_existing_queue &&
      config::planned_pipeline(*attempt.header.plan) == out.plan->pipeline)
    return false;
  const auto facts = [&channel] { return facts_of_arrival(channel); };
  const auto found = config::unknown_step_of(attempt.header.table, attempt.queue, *state_.snapshot->routing);
  if (!found) state_.events.report(event::DamagedHeader{config::plan_header}, facts);
  if (!found || !found.value()) return false;
  const auto& [name, is_last] = *found.value();
  if (!is_last) {
    out.unknown_step = name;
    return true;
  }
  state_.events.report(event::UnknownLastStep{name}, facts);
  const auto& plain = is_of_step ? out.plan->without_slip : out.plan;
  auto plan = std::make_shared<config::QueuePlan>(plain != nullptr ? *plain : config::QueuePlan{});
  plan->queue = attempt.queue;
  plan->unknown_step = name;
  out.plan = std::move(plan);
  return false;
}

void Arrivals::note_unhanded(const Channel& channel) const {
  const DeliveryAssembly& out = channel.out;
  if (out.plan == nullptr || !out.plan->counts_crashes()) return;
  const Origin origin = origin_of(channel);
  Attempt attempt({origin.queue, origin.exchange, origin.routing_key, out.header.payload()});
  if (out.may_have_waited) remove_wait(attempt);
  state_.shared.bystanders.add(static_cast<uint32_t>(identity_of(state_.vhost, attempt)));
}

Arrivals::Next Arrivals::on_header(Channel& channel) {
  DeliveryAssembly& out = channel.out;
  const config::RoutingTable& routing = *state_.snapshot->routing;
  const Origin origin = origin_of(channel);
  Attempt attempt(
      {origin.queue, origin.exchange, origin.routing_key, out.header.payload()},
      out.no_ack || out.plan == nullptr ? 0 : std::min<uint64_t>(out.body_bytes, Copies::part_bytes));
  const ParsedHeader& header = attempt.header;
  if (Buffer frame; header.has_carried_fields && !state_.client.has_message_views &&
                    proto::amqp10::put_restored_header(frame, channel.id, header)) {
    out.header.replace(std::move(frame));
    attempt.replace_header(out.header.payload());
  }
  if (header.plan && awaits_step(channel, attempt)) return Next::await_step;
  if (channel.tx.is_selected() && out.plan != nullptr &&
      (!out.plan->retry_ms.empty() || out.plan->may_start_undo))
    topology_.tell_transactional(*out.plan);
  // The broker may also have dead-lettered a retry as it was in its queue.
  if (header.has_retry && (out.may_have_waited || routing.has_queue_plans())) {
    remove_wait(attempt);
    out.header.replace(frame_of(proto::frame_header, channel.id, attempt.header_payload));
  }
  if (attempt.has_waited) {
    readdress(channel, attempt, attempt.routing_key);
    out.plan = routing.plan_for_delivery(out.plan, attempt.exchange);
  }
  if (out.plan != nullptr) choose_plan(channel, attempt, state_);
  if (out.plan != nullptr && out.plan->habits.routing_key)
    readdress(channel, attempt, *out.plan->habits.routing_key);
  // The end of a lease's channel says nothing about its client, whether a get or a consumer has filled it.
  Input input{out.tag, {}, {}, state_.client.has_leases ? 0 : origin.consumer};
  input.is_redelivered = origin.is_redelivered;
  return take_input(channel, std::move(input), attempt);
}

// The delivery has its final plan now, or none.
Arrivals::Next Arrivals::take_input(Channel& channel, Input input, Attempt& attempt) {
  DeliveryAssembly& out = channel.out;
  const bool is_input = !out.no_ack && !out.settle_when_handed && !channel.tx.is_selected();
  bool is_late = false;
  if (out.plan != nullptr && (out.plan->may_start_undo || out.plan->answers)) {
    if (const auto restored = with_carried_expiration(attempt.header, epoch_ms(), is_late)) {
      out.header.replace(frame_of(proto::frame_header, channel.id, *restored));
      attempt.replace_header(*restored);
    }
  }
  // No rule applies in a transaction, but an ack there still depends on its hop.
  if (!out.no_ack && !out.settle_when_handed && out.plan != nullptr)
    input.run = run_of_arrival(state_, channel, attempt.header);
  if (input.run == nullptr && attempt.header.is_in_run()) note_run_input(state_, channel, attempt.header);
  if (attempt.header.itinerary) input.has_plain_stops = note_itinerary_input(state_, channel, attempt.header);
  if (is_input && out.plan != nullptr) {
    // The worker of a step that was removed may still leave the payload out.
    const bool is_removed_step = input.run != nullptr && out.plan->step.empty();
    out.has_copy = out.plan->keeps_copies() || is_removed_step;
    // A stream takes nothing back, so its delivery goes on without a copy.
    if (out.has_copy && copies_.is_full()) {
      out.has_copy = false;
      if (!may_be_of_stream(channel, attempt)) {
        defer(channel);
        return Next::drop;
      }
    }
  }
  const bool is_repeated =
      input.is_redelivered && !(state_.client.sees_retries_as_redelivered && attempt.has_waited);
  note_wait(input, report_wait(state_.events, channel, attempt, is_repeated));
  if (!is_input || out.plan == nullptr) {
    if (input.run != nullptr) add_input(channel, std::move(input), attempt);
    return Next::deliver;
  }
  const bool has_past = input.is_redelivered || attempt.wait.is_suspect;
  add_input(channel, std::move(input), attempt);
  // The step of a redelivery may be done, and its hop made or only refused for now.
  out.is_expired = out.has_copy && !is_repeated && (is_late || has_expired(attempt));
  const bool gets_ticket = out.plan->advance == config::Advance::reply && state_.client.can_reply;
  out.is_packed = out.has_copy && gets_ticket && is_packed(attempt.header.table);
  const bool is_kept = out.is_expired || out.is_packed;
  if (is_kept) keep_from_client(channel);
  const Input* const redelivery = has_past ? channel.inputs.find(out.tag) : nullptr;
  if (redelivery != nullptr && out.has_copy && !is_kept && out.plan->counts_crashes() &&
      topology_.has_retries(*out.plan))
    out.wear = wear_of(state_, *redelivery, attempt.header.table, out.digests_body);
  if (!is_kept && attempt.wait.is_from_batch && !state_.client.has_leases && origin_of(channel).consumer != 0)
    channel.one_at_a_time.add(out.tag, state_.meter.now_ms, OneAtATime::batch_wait_ms);
  if (out.has_copy) begin_copy(channel, attempt);
  if (is_kept) return Next::drop;
  if (gets_ticket || (out.has_copy && out.plan->hides_reply_to() && state_.client.has_adapted_headers))
    set_reply_address(channel);
  return Next::deliver;
}

void Arrivals::add_input(Channel& channel, Input input, const Attempt& attempt) const {
  const ParsedHeader& header = attempt.header;
  DeliveryAssembly& out = channel.out;
  input.plan = out.plan;
  input.attempt = static_cast<uint16_t>(std::min<int64_t>(attempt.number, UINT16_MAX));
  input.has_waited = attempt.has_waited;
  input.follows_loss = attempt.wait.follows_loss;
  input.is_marked = attempt.wait.is_suspect;
  input.is_from_batch = attempt.wait.is_from_batch;
  input.unstored_replies = static_cast<uint8_t>(std::min<int64_t>(attempt.wait.unstored_replies, UINT8_MAX));
  input.arrived_ms = state_.meter.now_ms;
  out.digests_body = false;
  if (!out.plan->retry_ms.empty() || out.plan->timeout_ms != 0) {
    if (header.has(proto::expiration)) input.expires_in_ms = expires_in_ms(attempt);
    input.identity = static_cast<uint32_t>(identity_of(state_.vhost, attempt));
    if (const int64_t eta_ms = celery_task_of(header).eta_ms; eta_ms != 0)
      input.eta_in_ms = static_cast<uint32_t>(std::clamp<int64_t>(eta_ms - epoch_ms(), 0, UINT32_MAX));
    out.digests_body = header.text(proto::message_id).empty();
  }
  if (out.has_copy) resends_.expect(input, attempt);
  // Its result's key is named after the run, and the copy may be in a scratch file by then.
  if (input.run == nullptr && out.has_copy && header.has_route() && !header.slip.run_id.empty())
    channel.inputs.stray(input.tag).run = header.slip.run_id.substr(0, UINT8_MAX);
  channel.inputs.add(std::move(input));
}

// The copy takes the attempt.
void Arrivals::begin_copy(Channel& channel, Attempt& attempt) {
  DeliveryAssembly& out = channel.out;
  if (state_.client.gets_reports && !out.is_expired && out.plan->takes_verdicts())
    state_.local->report_rule(channel.id, rule_of_get(out, attempt, *state_.snapshot->routing));
  const auto counted =
      attempt.has_waited || out.plan->retry_ms.empty() ? std::nullopt : with_first_attempt(attempt.header);
  if (counted && counted->size() + proto::frame_overhead_bytes <= state_.frame_bytes_max)
    out.header.replace(frame_of(proto::frame_header, channel.id, *counted));
  copies_.begin(out.copy, std::move(attempt));
  if (out.body_bytes == 0) on_body(channel, {}, true);
}

// A `reply` step gets a ticket, and an `ack` step no address.
void Arrivals::set_reply_address(Channel& channel) {
  DeliveryAssembly& out = channel.out;
  if (channel.ticket_stem.empty())
    channel.ticket_stem = ticket_stem(proto::view(state_.uuids.next()), channel.id);
  const auto header = out.plan->hides_reply_to()
                          ? with_hidden_reply_to(out.header.payload())
                          : with_ticket(out.header.payload(), channel.ticket_stem + std::to_string(out.tag));
  if (!header) return;
  put(out.header_without_ticket, out.header.payload());
  out.header.replace(frame_of(proto::frame_header, channel.id, *header));
}

void Arrivals::on_body(Channel& channel, Bytes payload, bool is_last) {
  DeliveryAssembly& out = channel.out;
  copies_.append(out.copy, payload);
  Input* const input = channel.inputs.find(out.tag);
  constexpr uint64_t run_bytes = sizeof(RunInput) + 96;  // with its node in the index
  const bool has_run =
      input != nullptr && (input->run != nullptr || channel.inputs.find_stray(out.tag) != nullptr);
  CopyPlace place = is_last ? copies_.finish(out.copy, has_run ? run_bytes : 0) : CopyPlace{};
  if (input == nullptr) return;  // a recover has come meanwhile
  if (input->run != nullptr && input->run->watch != nullptr && out.payload != config::PayloadMode::none)
    input->run->watch->add(out.received_bytes == payload.size() ? inline_payload_of(payload) : payload);
  if (out.digests_body) input->identity = static_cast<uint32_t>(identity_with(input->identity, payload));
  if (!is_last) return;
  input->copy = std::move(place);
  if ((out.is_expired || out.is_packed) && channel.tags.owner(out.tag) == TagWindow::Owner::bellhop) {
    input->is_answered = true;  // no worker has spent time on it
    if (out.is_expired) return replacements_.add_failure(channel, *input, {Verdict::expire});
    replacements_.add_failure(
        channel, *input, {.verdict = Verdict::park, .reason = packed_error, .parked_as = ParkReason::other});
  }
}

bool Arrivals::admit(Channel& channel) {
  DeliveryAssembly& out = channel.out;
  const Wear wear = *std::exchange(out.wear, std::nullopt);
  Input* const input = channel.inputs.find(out.tag);
  if (input == nullptr) return true;
  Redelivery judged = judge_redelivery(state_.shared, channel, *input, wear);
  if (judged.alone_ms != 0 && input->consumer != 0)
    channel.one_at_a_time.add(out.tag, state_.meter.now_ms, judged.alone_ms);
  if (!judged.failure) return true;
  keep_from_client(channel);
  input->is_answered = true;
  replacements_.add_failure(channel, *input, std::move(*judged.failure));
  return false;
}

void Arrivals::defer(Channel& channel) {
  const DeliveryAssembly& out = channel.out;
  if (deferred_.empty()) {
    tell_trouble("deliveries deferred", out.plan->queue,
                 "no room for copies of unsettled deliveries, further ones are requeued when there is: give "
                 "the consumer a prefetch",
                 state_.who({{"channel", channel.id}, {"queue", out.plan->queue}}));
  }
  if (deferred_.empty() || deferred_.back().generation != channel.generation ||
      deferred_.back().first_tag + deferred_.back().count != out.tag)
    deferred_.push_back({channel.id, channel.generation, out.tag, 0, 0});
  deferred_.back().count++;
  deferred_.back().bytes += out.header.view().size() + out.body_bytes;
  keep_from_client(channel);
}

void Arrivals::keep_from_client(Channel& channel) {
  channel.tags.add(channel.out.tag, TagWindow::Owner::bellhop);
  if (channel.out.kind != DeliveryKind::get_ok) return;
  channel.awaited.take_get();
  Buffer empty;
  proto::put_empty_method(empty, proto::method::basic_get_empty, channel.id, 1);
  if (channel.end.is_served()) to_client_.answer(channel, empty);
}

void Arrivals::pump(bool awaits_broker) {
  const bool is_full = copies_.is_full();
  if (!is_full) {
    full_since_ms_.reset();
    reads_on_ = false;
    if (deferred_.empty()) return;
  }
  // Other sessions may make the room, and they wake nobody.
  host_.wait_for(WaitReason::copy_room);
  const uint64_t now_ms = host_.now_ms();
  if (!is_full) {
    if (now_ms >= next_batch_at_ms_ && !copies_.is_half_full() && !state_.deliveries_stopped())
      requeue_batch();
    return;
  }
  if (!full_since_ms_) {
    full_since_ms_ = now_ms;
    if (!copies_.is_writing()) {
      tell_trouble("no room for copies", "",
                   "no room for copies of unsettled deliveries, the broker is not read", state_.who());
    }
  }
  if (now_ms >= *full_since_ms_ + unread_ms_max ||
      (!copies_.is_writing() && (awaits_broker || !deferred_.empty())))
    reads_on_ = true;
}

void Arrivals::requeue_batch() {
  next_batch_at_ms_ = host_.now_ms() + batch_pause_ms;
  for (uint64_t count = 0, bytes = 0;
       !deferred_.empty() && count < batch_count_max && bytes < batch_bytes_max; ++count) {
    Deferred& run = deferred_.front();
    Channel* const channel = channels_.find(run.channel, run.generation);
    // Else a close or a recover has requeued the whole run.
    const bool is_held =
        channel != nullptr && channel->tags.owner(run.first_tag) == TagWindow::Owner::bellhop;
    if (is_held) proxy_acks_.requeue(*channel, run.first_tag++);
    const uint64_t mean_bytes = run.bytes / run.count;
    bytes += mean_bytes;
    run.bytes -= mean_bytes;
    if (!is_held || --run.count == 0) deferred_.pop_front();
  }
}

}  // namespace bellhop

#include "daemon/proxy/republisher.h"

#include <utility>

#include "config/plan_header.h"
#include "config/queue_names.h"
#include "daemon/broker/kept_address.h"
#include "daemon/broker/reply_texts.h"
#include "daemon/pipeline/caller.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/header_names.h"
#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/second_connection.h"
#include "proto/reply_codes.h"

namespace bellhop {

void Republisher::Replacement::move_to(Step next) {
  const bool follows_publish = next == Step::judging_return || next == Step::securing;
  BELLHOP_ASSERT(next > step && (!follows_publish || step == Step::publishing),
                 "a republish takes its steps in order, and ends once");
  step = next;
}

void Republisher::begin(Channel& channel, uint64_t input_tag, Message message, Done done) {
  const auto record = std::make_shared<Replacement>();
  record->message = std::move(message);
  record->done = std::move(done);
  begin(channel, input_tag, record);
}

void Republisher::begin(Channel& channel, uint64_t input_tag, const Handle& record) {
  std::optional<Message>& message = record->message;
  BELLHOP_ASSERT(is_available(), "a republish needs the private channel");
  if (message && (message->declares_queue || !message->failure.empty()))
    add_notice(channel, input_tag, *message);
  record->replaced = {channel.id, channel.generation, input_tag};
  record->input_was_clients = channel.tags.owner(input_tag) == TagWindow::Owner::client;
  record->must_redirect = message && !message->to.pipeline.empty() && !exchanges_.know(message->to.pipeline);
  record->began_ms = host_.now_ms();
  if (message && !message->is_copy && !message->is_own && !message->declares_queue) client_hops_.add(record);
  record->pending = Pending(channel.pending);
  if (record->input_was_clients) channel.take_from_client(input_tag, InputState::in_hop);
  if (record->input_was_clients || (record->message && record->message->is_own)) {
    if (const std::string* queue = channel.revoked.queue_of(input_tag)) return check_input(record, *queue);
  }
  publish(record);
}

// The notice follows the copy, so that it is true, and precedes the acknowledgement, so that no crash loses
// it.
void Republisher::add_notice(Channel& channel, uint64_t input_tag, Message& message) {
  const Input* const input = channel.inputs.find(input_tag);
  if (input == nullptr || !input->plan->answers) return;
  const Bytes header = header_in(message.frames);
  if (message.failure.empty()) message.failure = header_text(table_of(header), error_header);
  message.secure = [this, place = ChannelTag{channel.id, channel.generation, input_tag},
                    kept = Buffer(header.begin(), header.end()), reason = message.failure](Secured secured) {
    notify_caller(place, kept, reason, [then = std::move(secured)] { then({}); });
  };
}

void Republisher::notify_caller(const ChannelTag& input, Bytes header_payload, std::string_view reason,
                                std::function<void()> then, std::optional<Destination> caller) {
  const FoundInput found = channels_.find_input(input);
  const auto header = proto::decode_content_header(header_payload);
  if (found.input == nullptr || !found.input->plan->answers || !header ||
      !is_call(header.value().header_fields()) || !is_available())
    return then();
  const config::QueuePlan& plan = *found.input->plan;
  if (!caller)
    caller = caller_at(
        header.value().text(proto::reply_to),
        plan.replies_by_exchange && config::plans_reply_by_exchange(header.value().header_fields()));
  if (!caller) return then();
  Message notice{*caller, {}, {}};
  notice.is_copy = notice.is_for_caller = true;
  const uint16_t id = private_channel_->id();
  proto::put_publish(notice.frames, id, {caller->exchange, caller->routing_key, true, false});
  if (!put_failure_notice(notice.frames, id, header.value(), plan, reason, state_.broker_frame_bytes_max))
    return then();
  begin(*found.channel, 0, std::move(notice), [done = std::move(then)](Channel*, const Outcome&) { done(); });
}

void Republisher::add_waits(WaitAccount& account) {
  client_hops_.for_each([&](const Replacement& hop) {
    const Input* const input = channels_.find_input(hop.replaced).input;
    account.add({WaitKind::hop, input != nullptr ? input->plan->queue : ""}, hop.began_ms);
  });
}

// Copies may be on either connection.
void Republisher::renew_channel() {
  private_channel_->close_when_idle();
  if (SecondConnection* const second = host_.second_connection(*private_channel_)) second->renew_channel();
}

// The broker has cancelled the input's consumer. Unless it did so because the queue was deleted, it takes the
// input back, and the message would exist beside it.
void Republisher::check_input(const Handle& record, const std::string& queue) {
  record->move_to(Replacement::Step::checking_input);
  const PrivateChannel::Outcome refusal{
      Outcome::Kind::refused, proto::reply::precondition_failed,
      "PRECONDITION_FAILED - the broker has cancelled the input's consumer, as it does at its "
      "consumer timeout: nack the input, it is delivered again"};
  if (queue.empty()) return end(*record, refusal);
  PrivateChannel::Item question;
  question.asks = true;
  put_passive_declaration(question.frames, private_channel_->id(), queue_named(queue));
  question.done = [this, record, refusal](const PrivateChannel::Outcome& answer) {
    // A queue whose node is down gives 404 too, in other words.
    if (answer.code == proto::reply::not_found && says_no_queue(answer.text)) return publish(record);
    end(*record, refusal);
  };
  private_channel_->post(std::move(question));
}

void Republisher::publish(const Handle& record) {
  if (!record->message) return end(*record, {});
  if (!state_.config().failed_store.empty() &&
      failed_payloads_.begin(record->replaced, record->message->to, record->message->frames, [this, record] {
        const Channel* const channel = channels_.find(record->replaced.channel, record->replaced.generation);
        if (record->replaced.tag == 0 ||
            (channel != nullptr && channel->tags.owner(record->replaced.tag) != TagWindow::Owner::settled))
          return post(record);
        end(*record, {Outcome::Kind::refused, proto::reply::internal_error,
                      "INTERNAL_ERROR - the input was requeued meanwhile"});
      }))
    return record->move_to(Replacement::Step::copying_payload);
  post(record);
}

void Republisher::post(const Handle& record) {
  const bool was_checked = record->step == Replacement::Step::checking_input;
  record->move_to(Replacement::Step::publishing);
  Message& message = *record->message;
  if (!message.unsendable.empty())
    return on_answer(
        record, {Outcome::Kind::refused, proto::reply::precondition_failed, std::string(message.unsendable)});
  PrivateChannel::Item item;
  item.exchange = message.to.exchange;
  item.routing_key = message.to.routing_key;
  item.message_id = std::move(message.message_id);
  item.frames = std::move(message.frames);
  if (Bytes rest = item.frames; state_.carries_headers())
    add_carried_fields(item.frames, take_frame(rest).raw.size(), state_.broker_frame_bytes_max);
  item.shares_returns = message.is_copy || message.is_own;
  if (message.declares_queue)
    item.declare_queue = kept_queue_declaration(message.to.routing_key, state_.config().kept_queues);
  if (message.declares_queue || (message.is_copy && !message.is_for_caller))
    address_kept_queue(item, state_.config().broker);
  if (record->must_redirect)
    item.prepare = [this, record](PrivateChannel::Item& sent) { redirect(*record, sent); };
  item.done = [this, record](const PrivateChannel::Outcome& answer) { on_answer(record, answer); };
  item.blocked = std::move(message.blocked);
  // A client's hop stays on its connection: it is the client's own publish, which an alarm is meant to stop.
  if (message.is_copy || message.is_own || message.declares_queue) {
    if (SecondConnection* const second = host_.second_connection(*private_channel_))
      return second->post(std::move(item), record->replaced.tag == 0 && !message.is_for_caller);
  }
  // Later messages must not overtake one that waited for its check.
  if (was_checked) return private_channel_->post_first(std::move(item));
  private_channel_->post(std::move(item));
}

// Sends the message to the step's queue if the pipeline turned out to have no exchange.
void Republisher::redirect(Replacement& record, PrivateChannel::Item& item) const {
  Destination& to = record.message->to;
  to = with_exchange(std::move(to), exchanges_.missing());
  if (to.exchange == item.exchange) return;
  Bytes content = item.frames;
  const bool immediate = proto::decode_publish(take_frame(content).payload).value().immediate;
  Buffer frames;
  proto::put_publish(frames, private_channel_->id(), {to.exchange, to.routing_key, true, immediate});
  put(frames, content);
  item.frames = std::move(frames);
  item.exchange = to.exchange;
  item.routing_key = to.routing_key;
}

// For a message that its caller's queue has not taken. False: a result is refused through no fault of its
// address, so its input stays.
bool Republisher::drops_reply(const Handle& handle, const PrivateChannel::Outcome& answer) {
  Replacement& record = *handle;
  const Destination& to = record.message->to;
  const bool is_full = answer.kind == Outcome::Kind::nacked;
  if (record.message->rescue && (is_full || answer.code == proto::reply::precondition_failed)) {
    record.move_to(Replacement::Step::securing);
    std::exchange(record.message->rescue, nullptr)(
        is_full ? "its queue is full or down" : answer.text,
        [this, handle](const PrivateChannel::Outcome& outcome) { end(*handle, outcome); });
    return true;
  }
  const bool is_bad_address = !to.exchange.empty() && (answer.code == proto::reply::not_found ||
                                                       answer.code == proto::reply::access_refused);
  if (answer.kind == Outcome::Kind::refused && !record.message->is_copy && !is_bad_address) return false;
  const bool is_returned = answer.kind == Outcome::Kind::returned;
  // Before 4.2, RabbitMQ returns a direct reply even if it delivers it.
  if (!is_returned || !is_direct(to) || state_.broker_version >= std::pair(4, 2)) {
    MessageFacts facts{.channel = record.replaced.channel};
    facts.address = {to.exchange, to.routing_key};
    const std::string_view reason = is_returned ? "the caller has gone"
                                    : is_full   ? "its queue is full or down"
                                                : std::string_view(answer.text);
    state_.events.report(event::CallerMissed{reason}, facts);
  }
  end(record, {}, is_returned && to.exchange.empty() && !is_direct(to));
  return true;
}

void Republisher::on_answer(const Handle& record, const PrivateChannel::Outcome& answer) {
  if (record->message->is_for_caller && answer.kind != Outcome::Kind::acked && drops_reply(record, answer))
    return;
  using Keeps = BrokerExchanges::Keeps;
  const Destination& to = record->message->to;
  const bool is_returned = answer.kind == Outcome::Kind::returned;
  if (!to.pipeline.empty() && (is_returned || answer.kind == Outcome::Kind::refused)) {
    // The pipeline's exchange or queue has changed at the broker.
    if (answer.code == proto::reply::not_found || to.exchange.empty()) exchanges_.forget(to.pipeline);
    const config::Pipeline* const pipeline = state_.snapshot->routing->pipeline(to.pipeline);
    if (pipeline != nullptr && pipeline->declare) state_.shared.control.repair(state_.vhost);
  }
  if (answer.kind == Outcome::Kind::acked && record->message->secure) {
    record->move_to(Replacement::Step::securing);
    return record->message->secure(
        [this, record](const PrivateChannel::Outcome& outcome) { end(*record, outcome); });
  }
  // A wait exchange keeps nothing.
  if (!is_returned || (record->message->is_copy && to.pipeline.empty())) return end(*record, answer);
  record->move_to(Replacement::Step::judging_return);
  const auto judge = [this, record, answer](Keeps keeps) {
    end(*record, keeps == Keeps::messages ? PrivateChannel::Outcome{} : answer, keeps == Keeps::nothing);
  };
  if (const auto keeps = exchanges_.ask_what_it_keeps(to.exchange, judge)) judge(*keeps);
}

void Republisher::end(Replacement& record, const PrivateChannel::Outcome& answer, bool no_queue_has_it) {
  record.move_to(Replacement::Step::ended);
  record.pending.end();
  const Outcome outcome{answer, record.message ? std::move(record.message->to) : Destination{},
                        no_queue_has_it || answer.kind == Outcome::Kind::refused || !record.message};
  if (outcome.is_confirmed() && outcome.to.exchange.empty() &&
      config::is_holding_queue(outcome.to.routing_key))
    state_.shared.meter->note_holding_queue({state_.vhost, outcome.to.routing_key});
  Channel* const channel = channels_.find(record.replaced.channel, record.replaced.generation);
  // A recover, or the channel's close, may have given the input back to the broker.
  if (channel != nullptr && (!channel->end.is_local() || channel->end.is_held()) &&
      channel->tags.owner(record.replaced.tag) == TagWindow::Owner::bellhop) {
    const std::optional<Message>& sent = record.message;
    const Whereabouts where = !sent                  ? Whereabouts::next_step
                              : sent->declares_queue ? Whereabouts::kept
                                                     : sent->where;
    if (outcome.is_confirmed() && sent && sent->rejects_input) {
      proxy_acks_.reject(*channel, record.replaced.tag, where);
    } else if (outcome.is_confirmed()) {
      proxy_acks_.ack(*channel, record.replaced.tag, where);
    } else if (record.input_was_clients) {
      channel->give_to_client(record.replaced.tag);
    }
  }
  record.done(channel, outcome);
}

}  // namespace bellhop

#include "daemon/proxy/deliver/no_ack_ends.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "daemon/pipeline/claim_headers.h"
#include "daemon/pipeline/park.h"
#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/deliver/discarded_deliveries.h"
#include "proto/claim_frame.h"

namespace bellhop {

namespace {

bool is_lasting_no_ack(const Consumer& consumer) {
  return consumer.no_ack && consumer.temporary_queue == 0 && consumer.queue != direct_reply_queue;
}

// False, and nothing is taken, if the payload does not fit or its size is unknown.
bool take_from(uint64_t& allowance_bytes, std::optional<uint64_t> payload_bytes) {
  if (!payload_bytes || *payload_bytes > allowance_bytes) return false;
  allowance_bytes -= *payload_bytes;
  return true;
}

// Null unless a no_ack delivery is arriving, and a cancel is unanswered.
const Consumer* source_during_cancel(const Channel& channel) {
  const DeliveryAssembly& out = channel.out;
  if (!channel.consumers.awaits_cancel() || !out.no_ack || out.kind != DeliveryKind::deliver) return nullptr;
  return channel.consumers.source_of(proto::decode_deliver(out.method.payload()).value().consumer_tag);
}

// The payload's size, if the headers of the claim that has just arrived say it.
std::optional<uint64_t> claimed_bytes(const DeliveryAssembly& out) {
  const std::string key(as_text(Bytes(out.start).subspan(proto::claim_prefix_bytes)));
  return claim_headers_of(table_of(out.header.payload()), key).expected.size_bytes;
}

bool has_outcome(const Delivery& delivery) {
  return delivery.is(Delivery::State::ended) || delivery.is(Delivery::State::handed);
}

}  // namespace

void NoAckEnds::park_backlog(Channel& channel) {
  std::vector<std::shared_ptr<Delivery>> backlog;
  for (const auto& each : channel.deliveries) {
    // Only in a transaction does a get go up with no_ack.
    const bool is_get = each->kind() == DeliveryKind::get_ok && each->no_ack() && channel.tx.is_selected() &&
                        !each->is(Delivery::State::parking) && !each->is_arriving();
    if (is_get || each->is_of_no_ack_consumer()) backlog.push_back(each);
  }
  if (!backlog.empty() && channel.end.is_client_closing()) park_from_now_on(channel);
  for (const auto& each : backlog) park_when_whole(channel, each);
}

void NoAckEnds::park_backlogs() {
  for (Channel& channel : channels_.visit(ChannelGroup::all)) park_backlog(channel);
  // The broker is read for the confirms of so many parks, and must not empty its queues meanwhile.
  if (parker_.is_full() && state_.has_broker && !state_.client.has_amqp10_broker)
    left_deliveries_.stop_consumers(StoppedConsumers::without_acks);
}

// No cancel can follow half a publish. A channel's close ends its consumers without one.
bool NoAckEnds::may_get_jobs(const Channel& channel) const {
  if (!channel.consumers.has_no_ack() || !channel.end.is_served() || channel.is_half_sent()) return false;
  bool may_get = false;
  channel.consumers.for_each([&](const std::string& tag, const Consumer& each) {
    may_get |= is_among(StoppedConsumers::without_acks, each, state_) &&
               channel.consumers.at_broker(tag) != Consumers::AtBroker::ended;
  });
  return may_get;
}

void NoAckEnds::await_ends(uint64_t& until_ms) {
  const uint64_t now_ms = host_.now_ms();
  // A blocked broker reads no cancel, and confirms no park.
  const bool is_heard = state_.has_broker && !state_.is_blocked && !state_.client.has_amqp10_broker;
  if (std::exchange(parked_claims_seen_, parked_claims_) != parked_claims_ && awaits_ends_)
    until_ms = now_ms + Closing::republish_wait_ms;
  const bool may_save_any = !state_.client_gone || !state_.config().stores.empty();
  const bool has_waited = std::exchange(
      awaits_ends_, is_heard && may_save_any && now_ms < until_ms &&
                        channels_.any([this](const Channel& each) { return may_get_jobs(each); }));
  if (has_waited && is_heard) park_backlogs();
  if (!awaits_ends_) return;
  if (state_.client_gone) {
    for (Channel& channel : channels_.visit(ChannelGroup::all))
      channel.consumers.for_each([&channel](const std::string&, const Consumer& each) {
        if (is_lasting_no_ack(each)) channel.no_ack_book.ends_[each.serial].leave();
      });
  }
  left_deliveries_.stop_consumers(StoppedConsumers::without_acks);
  if (!has_waited) host_.wake_within(0);  // with a spool, only a turn passes the cancels on
  host_.wake_within(until_ms - now_ms);
}

void NoAckEnds::on_cancel(Channel& channel, std::string_view consumer_tag) {
  const Consumer* const consumer = channel.consumers.find(consumer_tag);
  // A blocked broker reads no cancel, and would empty its queue into the parks.
  if (consumer == nullptr || !is_lasting_no_ack(*consumer) || state_.is_blocked) return;
  NoAckBook::End& end = channel.no_ack_book.ends_[consumer->serial];
  if (end.has_left()) return;  // a second cancel must not use up the allowance
  end.leave();
  // With AMQP 1.0 the cancel is a detach, behind which a client reads nothing.
  if (state_.client_gone || state_.client.has_amqp10_broker) end.allowance_bytes = 0;
  const auto is_handed_over = [this, &end](const std::shared_ptr<Delivery>& each) {
    if (each->claim() == nullptr || has_outcome(*each) || body_stream_.is_of(each)) return true;
    // The cancel-ok would park a held claim anyway, but behind the later ones.
    return !each->waits_for_store() && take_from(end.allowance_bytes, each->claim()->expected.size_bytes);
  };
  for (const auto& each : std::vector(channel.deliveries.begin(), channel.deliveries.end())) {
    if (!each->is_of_no_ack_consumer() || each->consumer_tag() != consumer_tag) continue;
    if (end.has_missed_claim() || !is_handed_over(each)) park_when_whole(channel, each);
  }
}

// While a cancel is unanswered, its consumer may have given up its tag and still get deliveries.
void NoAckEnds::forget_ended(Channel& channel) {
  if (channel.no_ack_book.ends_.empty() || channel.consumers.awaits_cancel()) return;
  std::set<uint32_t> serials;
  channel.consumers.for_each_source(
      [&serials](const std::string&, const Consumer& each) { serials.insert(each.serial); });
  std::erase_if(channel.no_ack_book.ends_,
                [&serials](const auto& each) { return !serials.contains(each.first); });
}

void NoAckEnds::lose_backlog(Channel& channel, bool has_client_left) {
  const auto lost = channel.deliveries.take_out_if([](const std::shared_ptr<Delivery>& each) {
    return each->is_of_no_ack_consumer() && !has_outcome(*each);
  });
  for (const auto& each : lost) {
    if (has_client_left && each->source().may_be_reply) continue;
    if (each->of_stream() == Delivery::OfStream::surely) continue;  // the stream still has it
    state_.events.report(
        event::NotParked{event::NotParked::lost_at_end, "its connection ended before it could be handed over",
                         "the connection to the broker was lost or closed"},
        *each);
  }
}

bool NoAckEnds::parks_rest_of(const Channel& channel, std::string_view consumer_tag) {
  const Consumer* const consumer = channel.consumers.source_of(consumer_tag);
  if (consumer == nullptr) return false;
  const auto end = channel.no_ack_book.ends_.find(consumer->serial);
  return end != channel.no_ack_book.ends_.end() && end->second.state == NoAckBook::State::parking;
}

bool NoAckEnds::is_behind_end(const Channel& channel) {
  const DeliveryAssembly& out = channel.out;
  if (!out.no_ack) return false;
  if (out.kind != DeliveryKind::deliver)  // a get without a tag came on a reused number
    return channel.no_ack_book.parks_all_ && out.kind == DeliveryKind::get_ok && out.tag == 0;
  return channel.no_ack_book.parks_all_ ||
         parks_rest_of(channel, proto::decode_deliver(out.method.payload()).value().consumer_tag);
}

// Such a body is no claim, so a direct connection loses it too.
bool NoAckEnds::loses_large_body(const Channel& channel) const {
  constexpr uint64_t copies_of_park = 3;
  const uint64_t body_bytes = channel.out.body_bytes;
  if (body_bytes <= DeliveryAssembly::claim_bytes_max) return false;
  const Consumer* const consumer = source_during_cancel(channel);
  if (consumer == nullptr || QuotaShare(state_.shared.parks, copies_of_park * body_bytes)) return false;
  report_lost_no_ack(state_, channel.id, consumer->queue,
                     "its consumer has gone, and too much is being parked at once");
  return true;
}

void NoAckEnds::on_claim(Channel& channel) const {
  const Consumer* const consumer = source_during_cancel(channel);
  if (consumer == nullptr) return;
  const auto found = channel.no_ack_book.ends_.find(consumer->serial);
  if (found == channel.no_ack_book.ends_.end() || found->second.state != NoAckBook::State::left) return;
  NoAckBook::End& end = found->second;
  if (state_.client_gone || !take_from(end.allowance_bytes, claimed_bytes(channel.out))) end.miss_claim();
}

void NoAckEnds::mark_if_late(const Channel& channel, Delivery& delivery) {
  if (is_late(channel)) delivery.set_recipient({}, Delivery::Recipient::leaving);
}

void NoAckEnds::park_when_whole(Channel& channel, const std::shared_ptr<Delivery>& delivery) {
  delivery->is_arriving() ? delivery->set_recipient({}, Delivery::Recipient::leaving)
                          : park(channel, delivery);
}

void NoAckEnds::park(Channel& channel, const std::shared_ptr<Delivery>& delivery) {
  if (has_outcome(*delivery) || body_stream_.is_of(delivery)) return;
  channel.queue_of(delivery->kind()).take_out(delivery);
  delivery->set_recipient({}, Delivery::Recipient::gone);
  if (delivery->is(Delivery::State::parking)) return;  // it was keeping its place in a stream
  if (delivery->no_ack() && delivery->claim() != nullptr && !delivery->source().may_be_reply) {
    ++parked_claims_;
    if (const Consumer* const consumer = channel.consumers.source_of(delivery->consumer_tag()))
      channel.no_ack_book.ends_[consumer->serial].miss_claim();
  }
  undeliverable_.park(delivery, failure_of_unhanded(channel, *delivery));
}

DeliveryFailure NoAckEnds::failure_of_unhanded(const Channel& channel, const Delivery& delivery) const {
  using enum DeliveryFailure::Cause;
  if (const DeliveryFailure* const earlier = delivery.failure()) return *earlier;
  // A message that returns to a parked queue keeps the reason in its header.
  if (is_parked_queue(delivery.queue())) return {ParkReason::other, {}, consumer_end};
  if (delivery.hold() != nullptr && !delivery.hold()->unavailable.empty()) return delivery.failure_of_hold();
  const bool may_be_put_back = delivery.claim() != nullptr
                                   ? !delivery.claim()->is_withheld
                                   : !state_.client_gone && parks_rest_of(channel, delivery.consumer_tag());
  return {ParkReason::other, "its consumer ended before it could be handed over",
          may_be_put_back ? backlog : consumer_end};
}

bool NoAckEnds::put_back(Channel& channel, const std::shared_ptr<Delivery>& delivery) const {
  if (delivery->failure()->cause != DeliveryFailure::Cause::backlog || state_.client_gone ||
      state_.is_close_decided || state_.ending || !channel.end.is_open())
    return false;
  DeliveryQueue& queue = channel.deliveries;
  std::shared_ptr<Delivery> next;
  bool lacks_cancel_ok = parks_rest_of(channel, delivery->consumer_tag());
  for (auto at = queue.end(); at != queue.begin();) {
    const std::shared_ptr<Delivery>& each = *--at;
    if (each->consumer_tag() != delivery->consumer_tag()) continue;
    if (each->kind() == DeliveryKind::deliver && each->tag() < delivery->tag()) break;
    lacks_cancel_ok |= each->kind() == DeliveryKind::notice;
    next = each;
  }
  if (!lacks_cancel_ok) return false;
  if (next == nullptr && !queue.empty() && queue.back()->is_arriving()) next = queue.back();
  delivery->drop_park();
  queue.push(delivery);
  if (next != nullptr) queue.move_back_before(next);
  return true;
}

}  // namespace bellhop

#include "daemon/proxy/deliver/parker.h"

#include "daemon/pipeline/park.h"
#include "proto/method.h"

namespace bellhop {

namespace {

constexpr uint64_t refusal_ms = 10000, import_wait_ms = 2000;
constexpr size_t refusals_max = 1000;

// Nothing for a delivery from a parked queue: the key that counts is in its header already.
std::optional<std::string_view> routing_key_to_keep(const Delivery& delivery) {
  if (delivery.method.empty() || is_parked_queue(delivery.queue)) return {};
  if (delivery.kind == DeliveryKind::deliver) {
    if (const auto method = proto::decode_deliver(delivery.method)) return method.value().routing_key;
  } else if (delivery.kind == DeliveryKind::get_ok) {
    if (const auto method = proto::decode_get_ok(delivery.method)) return method.value().routing_key;
  }
  return {};
}

const Buffer& original_header_of(const Delivery& delivery) {
  return delivery.header_without_ticket.empty() ? delivery.header : delivery.header_without_ticket;
}

}  // namespace

void Parker::notify_caller(const Delivery& delivery, std::function<void()> then) {
  republisher_.notify_caller({delivery.channel, delivery.generation, delivery.tag},
                             original_header_of(delivery), delivery.reason, std::move(then));
}

Result<Republisher::Message> Parker::message_for(const Delivery& delivery, const std::string& queue) {
  if (!republisher_.is_available()) {
    return Error{
        "the broker allows one channel a connection, and a park needs a second: raise its channel_max"};
  }
  Buffer frames;
  const Buffer& header = original_header_of(delivery);
  if (!put_park(frames, state_.private_channel_id, queue, header, delivery.body.size(), delivery.reason,
                state_.broker_user, state_.broker_frame_bytes_max, routing_key_to_keep(delivery))) {
    return Error{"its headers do not fit the broker's frame_max (" +
                 std::to_string(state_.broker_frame_bytes_max) + " bytes), not even without a reason"};
  }
  proto::put_body_frames(frames, state_.private_channel_id, delivery.body, state_.broker_frame_bytes_max);
  std::string message_id(proto::decode_content_header(delivery.header).value().text(proto::message_id));
  return Republisher::Message{{"", queue}, std::move(message_id), std::move(frames), true};
}

void Parker::park(Channel& channel, const Delivery& delivery, bool holds_get, Done done,
                  std::function<void()> release_get) {
  // The message, its frames, and these once more in the outbox.
  const uint64_t bytes = 3 * (uint64_t{delivery.header.size()} + delivery.body.size());
  const auto memory = std::make_shared<QuotaShare>(state_.shared.parks, bytes);
  if (!*memory) return done(Outcome::not_now, "too much is being parked at once");
  const std::string queue = parked_queue_of(delivery.queue, state_.exclusive_queues.contains(delivery.queue));
  if (auto refused = refused_until_ms_.find(queue); refused != refused_until_ms_.end()) {
    if (host_.now_ms() < refused->second)
      return done(outcome_of_refusal(), "queue '" + queue + "' refused the one before it");
    refused_until_ms_.erase(refused);
  }
  auto message = message_for(delivery, queue);
  if (!message) return done(Outcome::never, message.error());
  if (holds_get && state_.local != nullptr) {
    // Its own connection is blocked, so the receives go on with another.
    message.value().blocked = [local = state_.local, id = channel.id] {
      local->report_progress(id, GetProgress::park_blocked);
    };
  } else if (holds_get && !delivery.no_ack) {
    message.value().blocked = std::move(release_get);
  }
  parks_++;
  gets_ += holds_get ? 1 : 0;
  forgotten_ += delivery.no_ack ? 1 : 0;
  bytes_ += bytes;
  republisher_.begin(channel, delivery.no_ack ? 0 : delivery.tag, std::move(message.value()),
                     [this, queue, memory, bytes, holds_get, no_ack = delivery.no_ack,
                      done = std::move(done)](Channel*, const Republisher::Outcome& outcome) {
                       parks_--;
                       gets_ -= holds_get ? 1 : 0;
                       forgotten_ -= no_ack ? 1 : 0;
                       bytes_ -= bytes;
                       *memory = {};
                       if (outcome.is_confirmed()) return done(Outcome::parked, {});
                       const bool is_refused = outcome.kind == Republisher::Outcome::Kind::refused;
                       if (is_refused && refused_until_ms_.size() < refusals_max)
                         refused_until_ms_[queue] =
                             host_.now_ms() +
                             (outcome_of_refusal() == Outcome::never ? refusal_ms : import_wait_ms);
                       done(is_refused ? outcome_of_refusal() : Outcome::not_now,
                            "queue '" + queue + "' did not take it: " + outcome.text);
                     });
}

}  // namespace bellhop

#include "daemon/proxy/deliver/parker.h"

#include "daemon/broker/reply_texts.h"
#include "daemon/pipeline/park.h"
#include "proto/method.h"
#include "proto/reply_codes.h"

namespace bellhop {

namespace {

constexpr uint64_t refusal_ms = 10000, import_wait_ms = 2000;
constexpr size_t refusals_max = 1000;

// Nothing for a delivery from a parked queue: the key that counts is in its header already.
std::optional<std::string_view> routing_key_to_keep(const Delivery& delivery, Bytes payload) {
  if (payload.empty() || is_parked_queue(delivery.queue())) return {};
  if (delivery.kind() == DeliveryKind::deliver) {
    if (const auto method = proto::decode_deliver(payload)) return method.value().routing_key;
  } else if (delivery.kind() == DeliveryKind::get_ok) {
    if (const auto method = proto::decode_get_ok(payload)) return method.value().routing_key;
  }
  return {};
}

}  // namespace

void Parker::notify_caller(const Delivery& delivery, std::function<void()> then) {
  republisher_.notify_caller({delivery.channel(), delivery.source().generation, delivery.tag()},
                             delivery.message()->original_header(),
                             {FinalFailure::Outcome::rejected, delivery.failure()->reason}, std::move(then));
}

// An auto-delete queue ends with its last consumer, but other hosts may have consumers too.
std::shared_ptr<const bool> Parker::ask_if_queue_ends(const Delivery& delivery) {
  if (auto known = asked_queue_ends_.lock(); known != nullptr && asked_queue_ == delivery.queue())
    return known;
  auto ends = std::make_shared<bool>(false);
  const auto own_count = std::make_shared<uint32_t>(0);
  PrivateChannel::Item question;
  question.asks = true;
  put_passive_declaration(question.frames, state_.private_channel_id, queue_named(delivery.queue()));
  question.prepare = [this, own_count, id = delivery.channel(), generation = delivery.source().generation,
                      tag = delivery.consumer_tag()](PrivateChannel::Item&) {
    const Channel* const channel = channels_.find(id, generation);
    const bool is_counted = channel != nullptr && !channel->end.is_over_at_broker() &&
                            !channel->end.is_broker_closing() &&
                            channel->consumers.at_broker(tag) != Consumers::AtBroker::ended;
    *own_count = is_counted ? 1 : 0;
  };
  question.done = [ends, own_count](const PrivateChannel::Outcome& answer) {
    *ends = answer.kind == PrivateChannel::Outcome::Kind::acked ? answer.consumer_count <= *own_count
                                                                : says_no_queue(answer.text);
  };
  PrivateChannel::Item trial;
  trial.asks = true;
  trial.frames = question.frames;  // if the queue stays, nothing is to be declared
  republisher_.ask_before_parks(std::move(question));
  // A user who may not declare the shared queue keeps the one of its own.
  trial.prepare = [this, ends](PrivateChannel::Item& sent) {
    if (!*ends) return;
    sent.frames.clear();
    put_declaration(sent.frames, state_.private_channel_id,
                    kept_queue_declaration(parked_queue_of("", false), state_.config().kept_queues));
  };
  trial.done = [ends](const PrivateChannel::Outcome& answer) {
    if (answer.code == proto::reply::access_refused) *ends = false;
  };
  if (!state_.config().broker.is_topology_external) republisher_.ask_before_parks(std::move(trial));
  asked_queue_ = delivery.queue();
  asked_queue_ends_ = ends;
  return ends;
}

void Parker::park(Channel& channel, const Delivery& delivery, const WholeMessage& original, bool holds_get,
                  Done done, std::function<void()> release_get) {
  // The message, its frames, and these once more in the outbox.
  const uint64_t bytes = 3 * (uint64_t{original.header.size()} + original.body.size());
  const auto memory = std::make_shared<QuotaShare>(state_.shared.parks, bytes);
  if (!*memory) return done(Outcome::not_now, "too much is being parked at once");
  const std::string queue = state_.parked_queue_for(delivery.queue());
  if (auto refused = refused_until_ms_.find(queue); refused != refused_until_ms_.end()) {
    if (host_.now_ms() < refused->second)
      return done(outcome_of_refusal(), "queue '" + queue + "' refused the one before it");
    refused_until_ms_.erase(refused);
  }
  if (!republisher_.is_available())
    return done(
        Outcome::never,
        "the broker allows one channel a connection, and a park needs a second: raise its channel_max");
  const ParsedHeader header(original.original_header());
  const std::string shared_queue = parked_queue_of("", false);
  const bool may_end = delivery.source().has_auto_delete_queue &&
                       delivery.recipient() == Delivery::Recipient::gone && queue != shared_queue;
  const DeliveryFailure& failure = *delivery.failure();
  Republish message = park_of(
      {{"", may_end ? shared_queue : queue}, header, original.body}, failure.reason, state_.private_channel(),
      routing_key_to_keep(delivery, original.method),
      failure.counted_as == ParkReason::store_unavailable ? ParkCause::store_outage : ParkCause::other);
  const auto park = std::make_shared<Republisher::Replacement>();
  if (!header.is_readable || !republisher_.write(*park, message)) {
    return done(Outcome::never, "its headers do not fit the broker's frame_max (" +
                                    std::to_string(state_.broker_frame_bytes_max) +
                                    " bytes), not even without a reason");
  }
  park->is_park = true;
  if (may_end)
    park->choose_queue = [ends = ask_if_queue_ends(delivery), shared_queue, queue] {
      return *ends ? shared_queue : queue;
    };
  if ((holds_get || delivery.kind() == DeliveryKind::deliver) && state_.client.gets_reports) {
    // Its own connection is blocked, so the receives go on with another.
    park->blocked = [local = state_.local, id = channel.id] {
      local->report_progress(id, GetProgress::park_blocked);
    };
  } else if (holds_get && !delivery.no_ack()) {
    park->blocked = std::move(release_get);
  }
  parks_++;
  gets_ += holds_get ? 1 : 0;
  forgotten_ += delivery.no_ack() ? 1 : 0;
  bytes_ += bytes;
  park->done = [this, queue, &chosen = park->to.routing_key, memory, bytes, holds_get,
                no_ack = delivery.no_ack(), done = std::move(done)](const Republisher::Outcome& outcome) {
    parks_--;
    gets_ -= holds_get ? 1 : 0;
    forgotten_ -= no_ack ? 1 : 0;
    bytes_ -= bytes;
    *memory = {};
    if (outcome.is_confirmed()) return done(Outcome::parked, chosen);
    // An internal error, such as an input that was requeued meanwhile, says nothing about the parked queue.
    const bool is_refused =
        outcome.kind == Republisher::Outcome::Kind::refused && outcome.code != proto::reply::internal_error;
    if (is_refused && refused_until_ms_.size() < refusals_max)
      refused_until_ms_[queue] =
          host_.now_ms() + (outcome_of_refusal() == Outcome::never ? refusal_ms : import_wait_ms);
    done(is_refused ? outcome_of_refusal() : Outcome::not_now,
         "queue '" + chosen + "' did not take it: " + outcome.text);
  };
  republisher_.begin(channel, delivery.no_ack() ? 0 : delivery.tag(), park);
}

}  // namespace bellhop

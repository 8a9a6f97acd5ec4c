#include "daemon/proxy/session/consumer_drain.h"

#include <utility>

namespace bellhop {

namespace {

constexpr uint64_t report_interval_ms = 50, writer_pause_ms = 500;

void add_queues_in_work(WorkingHandlers::Queues& queues, const Channel& channel) {
  if (channel.inputs.count_of(InputState::awaits_reply) != 0) queues.insert(0);
  for (const uint64_t tag : channel.tags.unsettled()) {
    if (tag > channel.last_tag_before_drain || queues.contains(0)) return;
    if (channel.tags.owner(tag) != TagWindow::Owner::client) continue;
    uint64_t queue = 0;
    channel.consumers.for_each([&](const std::string& consumer_tag, const Consumer& each) {
      if (channel.revoked.is_of(tag, consumer_tag)) queue = each.temporary_queue;
    });
    queues.insert(queue);
  }
}

// The delivery that is half out needs an ack, so a handler is about to begin.
bool is_handing_over_job(const Relay& relay) {
  return relay.is_half_out() && relay.channels().any([](const Channel& each) {
    if (each.out.is_half_out()) return !each.out.no_ack;
    return !each.deliveries.empty() && !each.deliveries.front()->no_ack;
  });
}

}  // namespace

void ConsumerDrain::begin(const Relay& relay) {
  for (const auto& channel : relay.channels().all()) {
    if (channel != nullptr) channel->last_tag_before_drain = channel->out.tag;
  }
}

void ConsumerDrain::report(const Relay* relay) {
  if (relay == nullptr || (!relay->has_working_handler() && !is_handing_over_job(*relay))) {
    next_report_ms_ = 0;
    return session_.shared.working_handlers.remove(session_.session_id);
  }
  if (io_.now_ms() < next_report_ms_) return;
  WorkingHandlers::Queues queues;
  for (const auto& channel : relay->channels().all()) {
    if (channel == nullptr) continue;
    add_queues_in_work(queues, *channel);
    // A delivery that had begun before the drain gets its tag only with its last byte.
    const Settlement& next = channel->deliveries.empty() ? static_cast<const Settlement&>(channel->out)
                                                         : *channel->deliveries.front();
    const bool is_arriving = !channel->deliveries.empty() || channel->out.is_half_out() ||
                             channel->out.stage == DeliveryAssembly::Stage::start;
    if (is_arriving && !next.no_ack && next.tag <= channel->last_tag_before_drain) queues.insert(0);
  }
  session_.shared.working_handlers.set(session_.session_id, std::move(queues));
  next_report_ms_ = io_.now_ms() + report_interval_ms;
}

bool ConsumerDrain::advance(Relay* relay) {
  report(relay);
  if (relay == nullptr) return false;
  const bool is_late = session_.shared.is_drain_late;
  if (is_late && session_.has_broker && !session_.parks_no_ack && session_.no_ack != NoAckDeliveries::none &&
      (!io_.outbox(Side::client).empty() || !io_.reads_broker())) {
    session_.parks_no_ack = true;
    relay->park_all_no_ack();
    io_.wake_within(0);
  }
  return relay->has_working_handler() || relay->is_half_out() ||
         (!is_late && (is_still_writing(*relay) || session_.no_ack == NoAckDeliveries::unread ||
                       relay->has_no_ack_to_hand_over() || awaits_broker(*relay)));
}

// Most libraries read far ahead of their handler, and discard that backlog when a publish meets the close.
bool ConsumerDrain::is_still_writing(const Relay& relay) {
  if (session_.no_ack == NoAckDeliveries::none) return false;
  uint64_t published = 0;
  bool has_consumer = false;
  for (const auto& channel : relay.channels().all()) {
    if (channel == nullptr) continue;
    published += channel->published;
    has_consumer |= channel->consumers.find_if([this](const Consumer& each) {
      return is_among(StoppedConsumers::without_acks, each, session_);
    }) != nullptr;
  }
  if (std::exchange(published_, published) != published) writes_until_ms_ = io_.now_ms() + writer_pause_ms;
  return has_consumer && io_.now_ms() < writes_until_ms_;
}

bool ConsumerDrain::stops_no_ack_consumers() const {
  return session_.is_draining && session_.has_broker &&
         (session_.parks_no_ack || !session_.shared.awaits_handlers ||
          session_.shared.working_handlers.empty());
}

bool ConsumerDrain::awaits_broker(const Relay& relay) const {
  if (!session_.is_draining || !session_.has_broker || session_.client_gone) return false;
  // A blocked broker reads no cancel, and AMQP 1.0 has no answer to one.
  const bool is_answered = !session_.is_blocked && !session_.is_translated;
  return relay.channels().any([&](const Channel& channel) {
    bool awaits = false;
    channel.consumers.for_each([&](const std::string& tag, const Consumer& each) {
      const Consumers::AtBroker state = channel.consumers.at_broker(tag);
      awaits |=
          is_among(StoppedConsumers::without_acks, each, session_) &&
          (state == Consumers::AtBroker::active || (state == Consumers::AtBroker::ending && is_answered));
    });
    return awaits && channel.end.is_open();
  });
}

}  // namespace bellhop

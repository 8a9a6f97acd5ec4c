#include "daemon/proxy/session/consumer_drain.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "daemon/log/log_line.h"
#include "daemon/proxy/end/end_rules.h"

namespace bellhop {

namespace {

constexpr uint64_t report_interval_ms = 50;

// The tag of the delivery that needs an ack and is on its way to the client, or 0.
uint64_t arriving_job_tag(const Channel& channel) {
  if (!channel.deliveries.empty())
    return channel.deliveries.front()->no_ack() ? 0 : channel.deliveries.front()->tag();
  const bool has_begun = channel.out.is_half_out() || channel.out.stage == DeliveryAssembly::Stage::start;
  return has_begun && !channel.out.no_ack ? channel.out.tag : 0;
}

void add_queues_in_work(WorkingHandlers::Queues& queues, const Channel& channel) {
  const auto add = [&](uint64_t tag) {
    uint64_t queue = WorkingHandlers::other_queue;
    channel.consumers.for_each([&](const std::string& consumer_tag, const Consumer& each) {
      if (channel.revoked.is_of(tag, consumer_tag)) queue = each.temporary_queue;
    });
    queues.insert(queue);
  };
  if (channel.inputs.count_of(InputState::awaits_reply) != 0) queues.insert(WorkingHandlers::other_queue);
  if (const uint64_t tag = arriving_job_tag(channel); tag != 0 && tag <= channel.last_tag_before_drain)
    add(tag);
  for (const uint64_t tag : channel.tags.unsettled()) {
    if (tag > channel.last_tag_before_drain || queues.contains(WorkingHandlers::other_queue)) return;
    if (channel.tags.owner(tag) == TagWindow::Owner::client) add(tag);
  }
}

bool takes_jobs_without_acks(const Channel& channel) {
  return nullptr != channel.consumers.find_if([](const Consumer& each) {
    return each.no_ack && each.temporary_queue == 0 && each.queue != direct_reply_queue;
  });
}

}  // namespace

void ConsumerDrain::begin(const Relay& relay) {
  for (Channel& channel : relay.channels().visit(ChannelGroup::all)) {
    const std::vector<uint64_t> tags = channel.tags.unsettled();
    channel.last_tag_before_drain = std::max(channel.out.tag, tags.empty() ? 0 : tags.back());
  }
}

void ConsumerDrain::report(const Relay* relay) {
  if (relay == nullptr || (!relay->has_working_handler() && !relay->channels().any([](const Channel& each) {
        return arriving_job_tag(each) != 0;
      }))) {
    next_report_ms_ = 0;
    return session_.shared.drain.handlers.remove(session_.session_id);
  }
  if (io_.now_ms() < next_report_ms_) return;
  WorkingHandlers::Queues queues;
  for (const Channel& channel : relay->channels().read(ChannelGroup::all))
    add_queues_in_work(queues, channel);
  session_.shared.drain.handlers.set(session_.session_id, std::move(queues));
  next_report_ms_ = io_.now_ms() + report_interval_ms;
}

bool ConsumerDrain::advance(Relay* relay) {
  WorkingHandlers& handlers = session_.shared.drain.handlers;
  if (relay == nullptr) {
    handlers.set_busy_no_ack(session_.session_id, false);
    report(nullptr);
    return false;
  }
  const bool is_behind = session_.unread_no_ack != 0 || relay->has_no_ack_to_hand_over();
  if (!is_behind) caught_up_at_ms_ = io_.now_ms();
  if (has_any_client_written(*relay) || is_behind) quiet_since_ms_ = io_.now_ms();
  const HoldFacts facts{
      .is_late = session_.shared.drain.is_late,
      .holds_delivery = relay->has_working_handler() || relay->is_half_out(),
      .takes_jobs = relay->channels().any(takes_jobs_without_acks),
      .had_no_ack = session_.had_no_ack,
      .awaits_cancel = awaits_broker(*relay),
      .is_behind = is_behind,
      .is_socket_full = session_.has_broker && (!io_.outbox(Side::client).empty() || !io_.reads_broker()),
      .behind_ms = io_.now_ms() - caught_up_at_ms_,
      .quiet_ms = io_.now_ms() - quiet_since_ms_};
  const DrainHold hold = drain_hold(facts);
  // In this order, so that at a drain's start no other session finds this one in neither list.
  handlers.set_busy_no_ack(session_.session_id, hold.is_busy);
  report(relay);
  if (hold.parks && !std::exchange(session_.parks_no_ack, true)) {
    relay->park_all_no_ack();
    io_.wake_within(0);
  }
  if (facts.is_late && hold.is_busy && !std::exchange(has_warned_, true))
    log_warn(is_behind ? "a no_ack consumer is still busy, and may lose what it has not handled: raise "
                         "limits.drain_timeout"
                       : "clients still publish, and a no_ack consumer may lose what it has not handled: "
                         "stop the service first",
             session_.who());
  return hold.keeps_all_open;
}

// Since the last call.
bool ConsumerDrain::has_any_client_written(const Relay& relay) {
  uint64_t published = 0;
  for (const Channel& channel : relay.channels().read(ChannelGroup::all)) published += channel.published;
  const bool is_first_turn = quiet_since_ms_ == 0;  // a new connection may publish and close in one turn
  if (std::exchange(published_, published) != published || is_first_turn) session_.shared.drain.writes++;
  const uint64_t writes = session_.shared.drain.writes;
  return std::exchange(drain_writes_, writes) != writes;
}

bool ConsumerDrain::awaits_broker(const Relay& relay) const {
  if (!session_.is_draining() || !session_.has_broker || session_.client_gone) return false;
  const bool is_answered = !session_.is_blocked;  // a blocked broker reads no cancel
  return relay.channels().any([&](const Channel& channel) {
    bool awaits = false;
    channel.consumers.for_each([&](const std::string& tag, const Consumer& each) {
      const Consumers::AtBroker state = channel.consumers.at_broker(tag);
      const bool needs_answer = state == Consumers::AtBroker::ending || !channel.consumers.is_started(each);
      awaits |= is_among(StoppedConsumers::without_acks, each, session_) &&
                state != Consumers::AtBroker::ended && (!needs_answer || is_answered);
    });
    return awaits && channel.end.is_open();
  });
}

}  // namespace bellhop

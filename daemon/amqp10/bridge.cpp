#include "daemon/amqp10/bridge.h"

#include <algorithm>
#include <utility>

#include "daemon/log/dev_assert.h"

namespace bellhop::amqp10 {

namespace {

// The client gets what is left of the broker's window. So when an alarm closes that, the publishes that
// bellhop has taken still fit, and no outcome has to wait behind them. Unfinished messages count only behind
// whole ones, or one that is larger than the window could never be finished.
uint32_t frames_for_client(const Bridge& bridge, const AmqpSession& session) {
  uint64_t taken = session.held_frames;
  if (taken != 0 && bridge.from_client.size() != 0) {
    for (const auto& [handle, link] : session.links) {
      if (link->publisher && link->partial != nullptr)
        taken += bridge.broker.frames_for(link->partial->size_bytes());
    }
  }
  const uint32_t room = std::min(session.broker.room(), client_window_frames_max);
  return room - static_cast<uint32_t>(std::min<uint64_t>(room, taken));
}

bool has_windows(const AmqpSession& session) {
  return session.broker.has_begun() && !session.end.broker_said;
}

bool owes_client_flow(const Bridge& bridge, const AmqpSession& session) {
  return !session.end.sent_to_client &&
         session.client.is_due(frames_for_client(bridge, session), session.broker.is_closed_by_peer());
}

bool owes_broker_flow(const AmqpSession& session) {
  return !session.end.sent_to_broker && session.broker.is_due(Window::wide_frames, session.backlogs != 0);
}

bool has_forgotten_session(const Bridge& bridge) {
  return std::ranges::any_of(bridge.links.sessions(), [&bridge](const auto& each) {
    const AmqpSession& session = each.second;
    const bool owes_flow =
        has_windows(session) && (owes_client_flow(bridge, session) || owes_broker_flow(session));
    return !session.is_active && (session.has_work() || owes_flow);
  });
}

}  // namespace

Buffer rejection(std::string_view condition, std::string_view description) {
  Buffer storage, encoded;
  v1::put_value(encoded, v1::rejected_value(storage, condition, description));
  return encoded;
}

bool Bridge::is_open(const AmqpLink& link) const {
  if (link.end.is_closing || link.end.broker_said) return false;
  const Channel* const channel = channel_of(link);
  return link.is_management || (channel != nullptr && channel->end.is_open());
}

void Bridge::watch(AmqpLink& link) {
  if (!std::exchange(link.is_watched, true)) watched.push_back(link.channel);
}

void Bridge::cancel(AmqpLink& link) {
  if (!link.receiver || !link.receiver->is_consuming || !is_open(link)) return;
  Channel& channel = *channel_of(link);
  for (const uint64_t tag : channel.inputs.waiting()) {
    if (channel.inputs.find(tag)->state == InputState::awaits_credit) relay.requeue(channel, tag);
  }
  Buffer frame;
  proto::put_cancel(frame, link.channel, viewed_consumer);
  say_as_client(frame);
}

void Bridge::say_as_client(Bytes frames) {
  if (frames.empty()) return;
  while (!frames.empty() && !state.ending) {
    const proto::Frame frame = proto::take_frame(frames);
    const AmqpLink* const link = links.at(frame.channel);
    if (link == nullptr) continue;
    if (link->is_management) {
      up.outbox().append(frame.raw);
    } else {
      relay.on_client_frame(frame);
    }
  }
  end_client_borrows();
}

void Bridge::say_as_broker(Bytes frames) {
  if (frames.empty()) return;
  while (!frames.empty()) {
    const proto::Frame frame = proto::take_frame(frames);
    const AmqpLink* const link = links.at(frame.channel);
    if (frame.channel == private_channel_id) {
      relay.on_private_frame(frame);
    } else if (link != nullptr && link->is_management) {
      put(relay.own_frames(), frame.raw);
    } else {
      relay.on_broker_frame(frame);
    }
  }
  end_broker_borrows();
}

void Bridge::end_client_borrows() {
  up.outbox().own();
  relay.detach_client_frames();
}

void Bridge::end_broker_borrows() {
  down.outbox().own();
  relay.detach_broker_frames();
}

void Bridge::begin_to_client(AmqpSession& session, const Composite& begin) {
  session.client.offer(frames_for_client(*this, session), session.broker.is_closed_by_peer());
  client.put_with(session.channel, begin, session.client);
}

void Bridge::flow_to_client(AmqpSession& session, Composite flow) {
  if (!session.end.sent_to_client) begin_to_client(session, flow);
}

void Bridge::flow_to_broker(AmqpSession& session, Composite flow) {
  if (session.end.sent_to_broker || session.end.broker_said) return;
  session.broker.offer(Window::wide_frames, session.backlogs != 0);
  broker.put_with(session.channel, flow, session.broker);
}

void Bridge::update_windows() {
  bool is_blocked = false;
  for (const auto& [channel, session] : links.active_sessions()) {
    if (!has_windows(*session)) continue;
    is_blocked = is_blocked || session->broker.is_closed_by_peer();
    if (owes_client_flow(*this, *session)) flow_to_client(*session);
    if (owes_broker_flow(*session)) flow_to_broker(*session);
  }
  links.end_round();
  BELLHOP_DEV_ASSERT(!has_forgotten_session(*this), "each session with work or a due flow is active");
  if (state.is_blocked != is_blocked) state.meter.blocked = state.is_blocked = is_blocked;
}

void Bridge::refuse(AmqpLink& link, const Arrival& arrival, Bytes outcome) {
  if (!arrival.is_settled)
    client.settle(link.session.channel, v1::role_receiver, arrival.delivery_id, outcome);
  link.publisher->credit.on_kept();
  watch(link);
}

void Bridge::pass_revocation(AmqpLink& link, uint64_t tag) {
  Delivering& delivery = *link.receiver->deliveries.find(tag);
  client.put(link.session.channel,
             {Descriptor::disposition,
              {boolean_value(v1::role_sender), uint_value(delivery.client_id), Value{},
               boolean_value(delivery.is_revoked_settled), v1::encoded_value(*delivery.revoked)}});
  Channel* const channel = channel_of(link);
  if (channel == nullptr || channel->tags.owner(tag) != TagWindow::Owner::client) return;
  delivery.drops_requeue = true;
  relay.requeue(*channel, tag);
}

}  // namespace bellhop::amqp10

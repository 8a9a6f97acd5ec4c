#include "daemon/proxy/offline/standby_channels.h"

#include <utility>

#include "daemon/log/assert.h"
#include "proto/method.h"

namespace bellhop {

using namespace proto;

namespace {

using ChannelPhase = StandbyChannel::Phase;

bool may_follow(ChannelPhase from, ChannelPhase to) {
  using enum StandbyChannel::Phase;
  switch (from) {
    case open:
      return to == renewing || to == closing || to == relay_closing || to == told;
    case renewing:
      return to == open || to == closing;
    case closing:
      return to == told;
    case relay_closing:
      return to == crossed || to == open;
    case crossed:
      return to == told || to == crossed_answered;
    default:
      return to == crossed;
  }
}

void enter(StandbyChannel& channel, ChannelPhase next) {
  BELLHOP_ASSERT(may_follow(channel.phase, next),
                 "a standby's channel closes as standby_channels.h draws it");
  channel.phase = next;
}

}  // namespace

StandbyChannel* StandbyChannels::find(uint16_t id) {
  const auto found = channels_.find(id);
  return found == channels_.end() ? nullptr : &found->second;
}

StandbyChannel& StandbyChannels::add(uint16_t id) {
  StandbyChannel& channel = channels_[id];
  channel.id = id;
  channel.generation = ++generations_;
  channel.broker.is_open = state_.to_broker != nullptr;
  state_.session.standby.spool_acks.forget(id);
  state_.session.standby.own_nacks.forget(id);
  return channel;
}

// The broker handles a channel's methods in order, so nothing has to wait for these replies.
void StandbyChannels::reopen(StandbyChannel& channel) {
  BELLHOP_ASSERT(channel.phase == ChannelPhase::open, "only an open channel moves to another broker");
  StandbyChannel::AtBroker& broker = channel.broker;
  broker.is_open = true;
  put_empty_method(state_.to_broker->tail(), method::channel_open, channel.id, 1);
  broker.requests.push_back({method::channel_open_ok, true});
  if (channel.confirm) select_confirms(channel);
  if (!channel.promised.empty()) broker.is_pinned = true;
  size_t qos_count = channel.promised.start(state_.to_broker->tail());
  for (const Buffer& qos : channel.qos) {
    state_.to_broker->append(qos);
    if (!qos.empty()) ++qos_count;
  }
  broker.requests.insert(broker.requests.end(), qos_count, {method::basic_qos_ok, true});
}

void StandbyChannels::select_confirms(StandbyChannel& channel) {
  if (std::exchange(channel.broker.confirm, true)) return;
  Buffer select;
  put_u32(select, method::confirm_select);
  put_u8(select, 1);  // no-wait
  put_frame(state_.to_broker->tail(), frame_method, channel.id, select);
}

void StandbyChannels::renew(StandbyChannel& channel) {
  enter(channel, ChannelPhase::renewing);
  close_at_broker(channel.id);
}

// The broker hears it first, so that its answers to earlier methods reach the relay before the close.
void StandbyChannels::close(StandbyChannel& channel, uint16_t code, const std::string& text,
                            uint32_t method) {
  if (state_.is_ending || channel.phase != ChannelPhase::open) return;
  close_side(channel);
  Buffer frame;
  put_close(frame, method::channel_close, channel.id,
            {code, text, static_cast<uint16_t>(method >> 16), static_cast<uint16_t>(method)});
  if (!channel.broker.is_open) return tell_relay(channel, frame);
  enter(channel, ChannelPhase::closing);
  channel.broker.own_close = std::move(frame);
  close_at_broker(channel.id);
}

Buffer StandbyChannels::take_back_close(StandbyChannel& channel) {
  enter(channel, ChannelPhase::open);
  Buffer frame;
  put_close(frame, method::channel_close, channel.id, {reply::success, "closed", 0, 0});
  return frame;
}

void StandbyChannels::on_relay_close(StandbyChannel& channel, Bytes frame) {
  close_side(channel);
  if (!channel.broker.is_open) {
    put_empty_method(state_.to_relay, method::channel_close_ok, channel.id);
    if (channel.phase == ChannelPhase::open) remove(channel.id);
    return;
  }
  state_.to_broker->append(frame);
  channel.broker.close_asked_ms = state_.host.now_ms();
  if (!channel.awaits_broker_close_ok())
    enter(channel, channel.is_closed() ? ChannelPhase::crossed : ChannelPhase::relay_closing);
}

void StandbyChannels::on_relay_close_ok(StandbyChannel& channel, Bytes frame) {
  if (channel.broker.is_open) state_.to_broker->append(frame);
  if (channel.phase == ChannelPhase::told) return remove(channel.id);
  if (channel.phase == ChannelPhase::crossed) enter(channel, ChannelPhase::crossed_answered);
}

bool StandbyChannels::on_broker_close(StandbyChannel& channel, Bytes frame) {
  close_side(channel);
  if (channel.phase == ChannelPhase::renewing) {
    enter(channel, ChannelPhase::closing);
    put(channel.broker.own_close, frame);
  }
  // It crosses the standby's close. The relay is told after that one's close-ok.
  if (channel.phase == ChannelPhase::closing) {
    crossed_.insert(channel.id);
    return false;
  }
  if (!channel.is_closed())
    enter(channel, channel.phase == ChannelPhase::open ? ChannelPhase::told : ChannelPhase::crossed);
  channel.broker.requests.clear();
  forget_unconfirmed(channel);
  return true;
}

bool StandbyChannels::on_broker_close_ok(StandbyChannel& channel) {
  forget_unconfirmed(channel);
  switch (channel.phase) {
    case ChannelPhase::renewing:
      enter(channel, ChannelPhase::open);
      channel.broker = {};
      reopen(channel);
      return false;
    case ChannelPhase::closing:
      answer_crossed(channel.id);
      tell_relay(channel, std::exchange(channel.broker, {}).own_close);
      return false;
    case ChannelPhase::crossed:
      enter(channel, ChannelPhase::told);
      return true;
    default:
      if (channel.phase != ChannelPhase::told) remove(channel.id);
      return true;
  }
}

void StandbyChannels::tell_relay(StandbyChannel& channel, Bytes close) {
  enter(channel, ChannelPhase::told);
  put(state_.to_relay, close);
}

void StandbyChannels::close_at_broker(uint16_t id) {
  put_close(state_.to_broker->tail(), method::channel_close, id, {reply::success, "closed", 0, 0});
}

// Only after the broker's close-ok: RabbitMQ ends the channel at this answer, and may then drop its own.
void StandbyChannels::answer_crossed(uint16_t id) {
  if (crossed_.erase(id) != 0) put_empty_method(state_.to_broker->tail(), method::channel_close_ok, id);
}

void StandbyChannels::forget_unconfirmed(StandbyChannel& channel) {
  channel.broker.unconfirmed.clear();
  state_.kept -= std::exchange(channel.broker.kept, 0);
}

// Clients count from 1, so the highest number is the least likely to be wanted.
bool StandbyChannels::open_side(StandbyChannel& channel, const std::function<bool(uint16_t)>& is_wanted) {
  if (channel.broker.side_id != 0) return true;
  uint16_t id = state_.session.client_channel_max;
  while (id != 0 && (channels_.contains(id) || is_side(id) || is_wanted(id))) --id;
  if (id == 0) return false;
  channel.broker.side_id = id;
  sides_[id] = channel.id;
  put_empty_method(state_.to_broker->tail(), method::channel_open, id, 1);
  put_empty_method(state_.to_broker->tail(), method::tx_select, id);
  return true;
}

void StandbyChannels::close_side(StandbyChannel& channel) {
  const uint16_t id = std::exchange(channel.broker.side_id, 0);
  if (id == 0) return;
  if (channel.body_bytes_left == 0) {
    sides_[id] = 0;
    close_at_broker(id);
  } else {
    // Any method inside a body would cost the connection, so the side channel stays open as its own owner.
    sides_[id] = id;
    channel.broker.side_close.clear();
    channel.body_refusal = "its channel is closed";
  }
}

StandbyChannel* StandbyChannels::on_side_frame(uint16_t id, uint32_t number) {
  const uint16_t owner = sides_.at(id);
  if (owner != 0) return find(owner);
  if (number == method::channel_close) crossed_.insert(id);
  if (number == method::channel_close_ok) {
    answer_crossed(id);
    sides_.erase(id);
  }
  return nullptr;
}

void StandbyChannels::end_side(StandbyChannel& channel) {
  const uint16_t id = std::exchange(channel.broker.side_id, 0);
  sides_.erase(id);
  put_empty_method(state_.to_broker->tail(), method::channel_close_ok, id);
}

void StandbyChannels::forget_sides() {
  sides_.clear();
  crossed_.clear();
  for (auto& [id, channel] : channels_) channel.broker.side_id = 0;
}

}  // namespace bellhop

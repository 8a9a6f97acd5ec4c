#include "daemon/proxy/waits/session_waits.h"

namespace bellhop {

namespace {

// The client has published on the channel, or has turned on confirms in order to publish.
bool is_publisher(const Channel& channel) {
  return channel.confirm || channel.published != 0;
}

bool is_receiver(const Channel& channel) {
  return channel.consumers.has_had_any() || channel.awaited.last_get_ms() != 0;
}

// No confirm tells whether such a publish is still in the socket.
bool has_unconfirmable(const Channel& channel) {
  return !channel.confirm && channel.published != 0;
}

// The channel that causes a wait is usually an active one, which spares the search through all.
bool has_channel(const Channels& channels, bool (*is_so)(const Channel&)) {
  return channels.any(ChannelGroup::active, is_so) || channels.any(is_so);
}

}  // namespace

SessionWaits::~SessionWaits() {
  change(publish_, WaitDirection::publish, WaitReason::none);
  change(delivery_, WaitDirection::delivery, WaitReason::none);
}

void SessionWaits::update(const LegWaits& legs, WaitReason half_out) {
  const Oldest oldest = find_oldest(half_out);
  change(publish_, WaitDirection::publish, publish_reason(legs, oldest));
  WaitReason delivery = delivery_reason(legs, oldest, half_out);
  if (delivery != WaitReason::none && !has_channel(channels_, is_receiver)) delivery = WaitReason::none;
  change(delivery_, WaitDirection::delivery, delivery);
}

void SessionWaits::change(WaitReason& current, WaitDirection direction, WaitReason reason) {
  if (reason == current) return;
  current = reason;
  state_.meter.waits(direction).set(
      reason != WaitReason::none ? std::optional(rule_of(reason).cause) : std::nullopt, host_.now_ms());
}

SessionWaits::Oldest SessionWaits::find_oldest(WaitReason half_out) {
  const uint32_t now_ms = state_.meter.now_ms;
  const auto keep_older = [now_ms](CurrentWait& kept, const CurrentWait& other) {
    if (other.is_waiting() && (!kept.is_waiting() || now_ms - other.since_ms > now_ms - kept.since_ms))
      kept = other;
  };
  Oldest oldest;
  bool has_failures = false;  // they include replies that still arrive
  for (Channel& channel : channels_.visit(ChannelGroup::active)) {
    has_failures = has_failures || *channel.failures != 0;
    keep_older(oldest.publish, publish_wait_of(channel, half_out));
    if (!channel.deliveries.empty()) keep_older(oldest.delivery, channel.delivery_wait);
  }
  // The other channels keep the wait of their last active turn. That is `confirm` or none, so the first one
  // that has waited longer decides.
  if (oldest.publish.reason != WaitReason::confirm) {
    for (const Channel& channel : channels_.read(ChannelGroup::unconfirmed)) {
      if (!channels_.is_in(ChannelGroup::active, channel)) keep_older(oldest.publish, channel.confirm_wait);
      if (oldest.publish.reason == WaitReason::confirm) break;
    }
  }
  if (!oldest.publish.is_waiting() && has_failures) oldest.publish.reason = republish_reason();
  return oldest;
}

// A channel keeps its order, so what has left its queue is older than what is still in there.
CurrentWait SessionWaits::publish_wait_of(Channel& channel, WaitReason half_out) {
  CurrentWait& sent = channel.confirm_wait;
  const uint32_t now_ms = state_.meter.now_ms;
  if (channel.awaits_confirm()) {
    const PublishMark mark = channel.confirms.oldest_mark();
    return sent = {WaitReason::confirm, mark.route != nullptr ? mark.began_ms : now_ms};
  }
  WaitReason reason = WaitReason::none;
  if (channel.tx.awaits_end()) {
    reason = WaitReason::confirm;
  } else if (channel.inputs.count_of(InputState::awaits_store) != 0) {
    reason = WaitReason::upload;
  } else if (*channel.pending != 0) {
    reason = republish_reason();
  }
  sent.set(reason, now_ms);
  // A return precedes its confirm. No pump looks at it while a message is half out.
  if (!channel.returns.empty())
    return {half_out != WaitReason::none ? half_out : channel.delivery_wait.reason,
            channel.delivery_wait.since_ms};
  return sent.is_waiting() || !channel.publishes.has_publishes() ? sent : channel.publish_wait;
}

WaitReason SessionWaits::republish_reason() const {
  return renewals_.busy_store() != nullptr ? WaitReason::renewal : WaitReason::republish;
}

WaitReason SessionWaits::publish_reason(const LegWaits& legs, const Oldest& oldest) const {
  using enum WaitReason;
  if (state_.outlives_broker) return late;
  WaitReason reason = oldest.publish.reason;
  const bool awaits_answer = reason == confirm || reason == republish;
  if ((awaits_answer || reason == none) && legs.standby != none) {
    reason = legs.standby;
  } else if (!awaits_answer && legs.is_broker_full && has_channel(channels_, is_publisher)) {
    reason = broker_full;
  }
  if ((reason == confirm || reason == republish) && legs.broker != none) reason = legs.broker;
  if (reason == none) reason = legs.client;
  if (state_.is_blocked && (reason != none || has_channel(channels_, has_unconfirmable))) return alarm;
  if (reason == republish && state_.meter.second_blocked) return alarm;
  return legs.client == memory_budget ? memory_budget : reason;
}

WaitReason SessionWaits::delivery_reason(const LegWaits& legs, const Oldest& oldest,
                                         WaitReason half_out) const {
  using enum WaitReason;
  if (legs.is_client_full) return client_full;
  if (half_out != none) return half_out;
  const WaitReason reason = oldest.delivery.is_waiting() ? oldest.delivery.reason : legs.broker;
  return reason == park && (state_.is_blocked || state_.meter.second_blocked) ? alarm : reason;
}

}  // namespace bellhop

#include "daemon/proxy/session/session_waits.h"

#include "daemon/proxy/channel_waits.h"

namespace bellhop {

SessionWaits::~SessionWaits() {
  change(publish_, WaitDirection::publish, WaitReason::none);
  change(delivery_, WaitDirection::delivery, WaitReason::none);
}

void SessionWaits::update(const LegWaits& legs, WaitReason half_out) {
  constexpr size_t always_searched_channels_max = 64;
  Oldest oldest;
  if (channels_.all().size() <= always_searched_channels_max || !has_only_confirms(legs, half_out)) {
    oldest = find_oldest(half_out);
  } else if (state_.meter.unconfirmed.value() != 0) {
    oldest.publish.reason = WaitReason::confirm;
  }
  change(publish_, WaitDirection::publish, publish_reason(legs, oldest));
  change(delivery_, WaitDirection::delivery, delivery_reason(legs, oldest, half_out));
}

// Then no pump visits the channels in a turn, and a session with thousands of them must not do so either.
bool SessionWaits::has_only_confirms(const LegWaits& legs, WaitReason half_out) const {
  return memory_.leases(MemoryUse::queued_publish) == 0 && memory_.leases(MemoryUse::delivery) == 0 &&
         memory_.copy_index_bytes() == 0 && !state_.is_blocked && half_out == WaitReason::none &&
         legs.broker == WaitReason::none && !legs.is_client_full && !legs.is_broker_full;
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
  for (const auto& channel : channels_.all()) {
    if (channel == nullptr) continue;
    oldest.publishes = oldest.publishes || channel->confirm || channel->published != 0;
    oldest.has_unconfirmable = oldest.has_unconfirmable || (!channel->confirm && channel->published != 0);
    oldest.has_failures = oldest.has_failures || *channel->failures != 0;
    oldest.receives = oldest.receives || channel->consumers.has_had_any() || channel->get_asked_at_ms != 0;
    keep_older(oldest.publish, publish_wait_of(*channel, half_out));
    if (!channel->deliveries.empty()) keep_older(oldest.delivery, channel->delivery_wait);
  }
  if (!oldest.publish.is_waiting() && oldest.has_failures) oldest.publish.reason = republish_reason();
  return oldest;
}

// A channel keeps its order, so what has left its queue is older than what is still in there.
CurrentWait SessionWaits::publish_wait_of(Channel& channel, WaitReason half_out) {
  CurrentWait& sent = channel.confirm_wait;
  const uint32_t now_ms = state_.meter.now_ms;
  if (awaits_confirm(channel)) {
    const PublishMark mark = channel.confirms.oldest_mark();
    return sent = {WaitReason::confirm, mark.route != nullptr ? mark.began_ms : now_ms};
  }
  WaitReason reason = WaitReason::none;
  if (!channel.tx_ends_awaited.empty()) {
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
  } else if (!awaits_answer && legs.is_broker_full && oldest.publishes) {
    reason = broker_full;
  }
  if ((reason == confirm || reason == republish) && legs.broker != none) reason = legs.broker;
  if (reason == none) reason = legs.client;
  if (state_.is_blocked && (reason != none || oldest.has_unconfirmable)) return alarm;
  if (reason == republish && state_.meter.second_blocked) return alarm;
  return legs.client == memory_budget ? memory_budget : reason;
}

WaitReason SessionWaits::delivery_reason(const LegWaits& legs, const Oldest& oldest,
                                         WaitReason half_out) const {
  using enum WaitReason;
  if (!oldest.receives) return none;
  if (legs.is_client_full) return client_full;
  if (half_out != none) return half_out;
  const WaitReason reason = oldest.delivery.is_waiting() ? oldest.delivery.reason : legs.broker;
  return reason == park && (state_.is_blocked || state_.meter.second_blocked) ? alarm : reason;
}

}  // namespace bellhop

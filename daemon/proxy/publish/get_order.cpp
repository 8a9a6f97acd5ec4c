#include "daemon/proxy/publish/get_order.h"

namespace bellhop {

namespace {

constexpr uint64_t delayed_after_ms = 10000;

// Of those that the get's answer stands behind, or the answer itself.
bool waits_for_store(const DeliveryQueue& queue, const Delivery* answer) {
  for (const auto& delivery : queue) {
    if (delivery->waits_for_store()) return true;
    if (delivery.get() == answer) break;
  }
  return false;
}

}  // namespace

bool GetOrder::is_delayed(const Channel& channel) const {
  if (state_.client_gone || host_.now_ms() >= channel.awaited.last_get_ms() + delayed_after_ms) return true;
  const auto answer = channel.awaited.queued_get_ok();
  return waits_for_store(channel.returns, nullptr) || waits_for_store(channel.deliveries, answer.get());
}

bool GetOrder::holds_all(const Channel& channel) const {
  return channel.awaited.has_open_get() && !is_delayed(channel);
}

bool GetOrder::holds(const Channel& channel, Bytes payload) const {
  using namespace proto::method;
  if (!channel.awaited.has_open_get()) return false;
  const uint32_t number = proto::method_number(payload);
  // They come here only behind the get's own place in the publish queue, which holds_all() has given up.
  if (is_settlement(number)) return false;
  return number != channel_close && !channel.publishes.ends_with_close() && !is_client_done_ &&
         !state_.client_gone;
}

void GetOrder::end_hold(Channel& channel) {
  // The answer may have come after the connection's close had parked what the broker has forgotten.
  if (is_client_done_ && channel.awaited.has_open_get()) lower_.park_unhanded(channel);
}

void GetOrder::end_of_client_frames(bool has_waiting) {
  is_client_done_ = true;
  if (has_waiting) host_.wake_within(1);  // no event would come for what this frees
}

}  // namespace bellhop

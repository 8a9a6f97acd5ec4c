#include "daemon/proxy/channel/reused_number.h"

#include <algorithm>
#include <functional>

#include "daemon/proxy/channel/publish_state.h"

namespace bellhop {

void ReusedNumber::on_broker_close(const Consumers& consumers) {
  constexpr ptrdiff_t older_consumers_max = 64;  // of the channels before this one
  if (std::ssize(old_consumers_) > older_consumers_max)
    old_consumers_.erase(old_consumers_.begin(), old_consumers_.end() - older_consumers_max);
  consumers.for_each_source([this](std::string_view tag, const Consumer& consumer) {
    old_consumers_.push_back({std::hash<std::string_view>{}(tag), consumer.no_ack});
  });
  life_.is_closed = true;
}

DeliveryAge ReusedNumber::age_of(uint64_t tag, std::string_view consumer_tag, const Consumers& consumers) {
  const auto earlier = std::ranges::find(old_consumers_.rbegin(), old_consumers_.rend(),
                                         std::hash<std::string_view>{}(consumer_tag), &OldConsumer::tag_hash);
  const bool is_shared = earlier != old_consumers_.rend();
  const DeliveryAge old = is_shared && earlier->no_ack ? DeliveryAge::old_no_ack : DeliveryAge::old;
  const Consumer* const consumer = consumers.source_of(consumer_tag);
  if (life_.is_closed || (!consumer_tag.empty() && (consumer == nullptr || !consumers.is_started(*consumer))))
    return old;
  if (is_shared && (tag > life_.last_tag + 1 || tag <= life_.last_certain_tag)) return old;
  if (consumer == nullptr || !consumer->no_ack) {
    if (tag <= life_.last_booked_tag) return DeliveryAge::ambiguous;
    life_.last_booked_tag = tag;
  }
  life_.last_tag = std::max(life_.last_tag, tag);
  const bool is_direct_reply = consumer != nullptr && consumer->queue == direct_reply_queue;
  if (!is_shared && !is_direct_reply) life_.last_certain_tag = tag;
  return DeliveryAge::current;
}

}  // namespace bellhop

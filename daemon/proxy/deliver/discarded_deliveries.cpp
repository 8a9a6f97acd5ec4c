#include "daemon/proxy/deliver/discarded_deliveries.h"

#include "daemon/log/trouble.h"

namespace bellhop {

void DiscardedDeliveries::remember_consumers() {
  has_remembered_ = true;
  for (const auto& channel : channels_.all()) {
    if (channel == nullptr) continue;
    channel->consumers.for_each_source([&](const std::string& tag, const Consumer& consumer) {
      if (consumer.no_ack) queues_[{channel->id, tag}] = consumer.queue;
    });
  }
}

// At an ordinary close, a direct connection loses the deliveries that are in transit too.
void DiscardedDeliveries::on_frame(const proto::Frame& frame) {
  if ((!state_.is_blocked && !state_.is_draining()) || frame.type != proto::frame_method ||
      proto::method_number(frame.payload) != proto::method::basic_deliver)
    return;
  const auto deliver = proto::decode_deliver(frame.payload);
  if (!deliver) return;
  if (!has_remembered_) remember_consumers();
  const auto found = queues_.find({frame.channel, std::string(deliver.value().consumer_tag)});
  if (found == queues_.end()) return;
  const std::string& queue = found->second;
  const char* const reason = "the broker sent it after its consumer's connection was closed";
  state_.shared.meter->losses().add(LossKind::no_ack_delivery, queue, reason);
  tell_trouble("no_ack discarded", queue, "no_ack delivery is lost",
               state_.who({{"channel", frame.channel}, {"queue", queue}, {"reason", reason}}));
}

}  // namespace bellhop

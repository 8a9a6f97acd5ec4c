#include "daemon/proxy/deliver/discarded_deliveries.h"

#include "daemon/log/trouble.h"
#include "daemon/proxy/deliver/no_ack_ends.h"

namespace bellhop {

void report_lost_no_ack(const SessionState& state, uint16_t channel, const std::string& queue,
                        const char* reason) {
  state.shared.meter->losses().add(LossKind::no_ack_delivery, queue, reason);
  tell_trouble("no_ack discarded", queue, "no_ack delivery is lost",
               state.who({{"channel", channel}, {"queue", queue}, {"reason", reason}}));
}

void DiscardedDeliveries::remember_consumers() {
  has_remembered_ = true;
  for (const Channel& channel : channels_.read(ChannelGroup::all)) {
    channel.consumers.for_each_source([&](const std::string& tag, const Consumer& consumer) {
      const bool is_lasting = consumer.temporary_queue == 0 && consumer.queue != direct_reply_queue;
      if (consumer.no_ack) sources_[{channel.id, tag}] = {consumer.queue, is_lasting};
    });
  }
}

// At an ordinary close, a direct connection loses the deliveries that are in transit too.
bool DiscardedDeliveries::on_frame(const proto::Frame& frame) {
  if ((!state_.is_blocked && !state_.is_draining()) || frame.type != proto::frame_method ||
      proto::method_number(frame.payload) != proto::method::basic_deliver)
    return false;
  const auto deliver = proto::decode_deliver(frame.payload);
  if (!deliver) return false;
  if (!has_remembered_) remember_consumers();
  const auto found = sources_.find({frame.channel, std::string(deliver.value().consumer_tag)});
  if (found == sources_.end()) return false;
  const Channel* const channel = state_.ending ? nullptr : channels_.find(frame.channel);
  if (channel != nullptr &&
      (channel->has_queued_deliveries() || NoAckEnds::parks_rest_of(*channel, deliver.value().consumer_tag)))
    return false;  // the relay parks it
  report_lost_no_ack(state_, frame.channel, found->second.queue,
                     "the broker sent it after its consumer's connection was closed");
  constexpr size_t lasting_count_max = 100;  // end_rules.h, rule 14
  return state_.is_blocked && found->second.is_lasting && ++lasting_count_ >= lasting_count_max;
}

}  // namespace bellhop

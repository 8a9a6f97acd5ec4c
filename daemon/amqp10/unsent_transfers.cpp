#include "daemon/amqp10/unsent_transfers.h"

#include "daemon/amqp10/dropped_transfers.h"

namespace bellhop::amqp10 {

void report_unsent_transfers(Bridge& bridge, const std::vector<Buffer>& starts,
                             std::optional<uint16_t> private_channel) {
  DroppedTransfers dropped;
  for (const Bytes start : starts) {
    const size_t body_at = size_t{4} * start[4];
    if (body_at < v1::frame_head_bytes || body_at >= start.size()) continue;
    const v1::Frame frame{false, load_u16(start.data() + 6), start.subspan(body_at), start};
    Composite transfer;
    const auto payload = v1::decode_performative(frame, transfer);
    if (frame.channel == private_channel || !payload || transfer.descriptor != Descriptor::transfer) continue;
    const AmqpSession* const session = bridge.links.session(frame.channel);
    const AmqpLink* const link =
        session != nullptr ? Links::find(*session, transfer.u32(Transfer::handle)) : nullptr;
    if (link == nullptr || !link->is_management)
      dropped.drop(bridge.state, DropCause::unsent, {frame.channel, transfer, payload.value()},
                   link != nullptr ? link->channel : uint16_t{0});
  }
}

}  // namespace bellhop::amqp10

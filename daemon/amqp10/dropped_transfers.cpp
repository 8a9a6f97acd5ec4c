#include "daemon/amqp10/dropped_transfers.h"

#include "proto/amqp10/view.h"

namespace bellhop::amqp10 {

void DroppedTransfers::drop(const SessionState& state, DropCause cause, const Frame& frame,
                            uint16_t relay_channel) {
  if (frame.transfer.descriptor != Descriptor::transfer) return;
  if (!frame.transfer.flag(Transfer::more) && !frame.transfer.flag(Transfer::aborted))
    report_dropped(state, cause, {.channel = relay_channel, .message_id = message_id(frame)});
  follow(frame);
}

void DroppedTransfers::follow(const Frame& frame) {
  const uint32_t handle = frame.transfer.u32(Transfer::handle);
  if (!frame.transfer.flag(Transfer::more) || frame.transfer.flag(Transfer::aborted)) {
    forget(frame.channel, handle);
  } else if (ids_.size() < ids_max && !ids_.contains({frame.channel, handle})) {
    ids_.emplace(std::pair(frame.channel, handle), message_id(frame));
  }
}

std::string DroppedTransfers::message_id(const Frame& frame) const {
  const auto found = ids_.find({frame.channel, frame.transfer.u32(Transfer::handle)});
  if (found != ids_.end()) return found->second;
  return frame.transfer.has(Transfer::delivery_id) ? v1::message_id_in(frame.payload) : std::string();
}

}  // namespace bellhop::amqp10

// DroppedTransfers: reports the messages of one leg whose transfers bellhop does not pass on. A message
// counts at its last transfer, but its id is in the first one. One thread (the session's).
#pragma once

#include <map>
#include <string>
#include <utility>

#include "daemon/amqp10/names.h"
#include "daemon/proxy/channel/dropped_publishes.h"

namespace bellhop::amqp10 {

class DroppedTransfers {
 public:
  // A transfer as it came, with the channel of its frame.
  struct Frame {
    uint16_t channel;
    const Composite& transfer;
    Bytes payload;
  };

  // Ignores any other performative. `relay_channel` is 0 if the transfer has no link.
  void drop(const SessionState& state, DropCause cause, const Frame& frame, uint16_t relay_channel = 0);
  // For a transfer that is not dropped. It may be left out for a message's only transfer.
  void follow(const Frame& frame);
  // A new link has this handle.
  void forget(uint16_t channel, uint32_t handle) { ids_.erase({channel, handle}); }
  // Empty if the message has no id, or its first transfer was not seen.
  std::string message_id(const Frame& frame) const;

 private:
  static constexpr size_t ids_max = 256;
  std::map<std::pair<uint16_t, uint32_t>, std::string> ids_;  // of unfinished messages, by channel and handle
};

}  // namespace bellhop::amqp10

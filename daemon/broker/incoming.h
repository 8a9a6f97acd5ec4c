// What a broker sends to a BrokerClient, one whole thing at a time: a method, or a message with its header
// and body.
#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "proto/bytes.h"
#include "proto/result.h"

namespace bellhop {

class FrameConnection;

struct Incoming {
  enum class Kind { message, returned, none_left, acked, nacked, cancelled, channel_closed, other };
  Kind kind = Kind::other;
  uint16_t channel = 0;
  uint64_t tag = 0;       // of a message (delivery tag), of a confirm (publish sequence number)
  bool multiple = false;  // of a confirm
  bool redelivered = false;
  std::string exchange, routing_key;
  uint16_t code = 0;  // why it was returned, or the channel closed
  std::string text;
  Buffer method, header;  // the payloads of their frames
  Buffer body;

  std::string reason() const { return std::to_string(code) + " " + text; }
};

// Waits. Nothing: none came in time. An error: the connection is gone, and why. A channel that the broker
// closes is answered, so it can be opened again.
Result<std::optional<Incoming>> read_incoming(FrameConnection& connection,
                                              std::chrono::steady_clock::time_point deadline);

}  // namespace bellhop

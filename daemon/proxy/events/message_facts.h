// MessageFacts: what is known of one message, whichever protocol it came by. Never its payload, nor a header
// that is not named here. proxy/channel/read_facts.h reads them from AMQP 0-9-1's frames. Plain values: what
// is not known is empty.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace bellhop {

struct MessageAddress {
  std::string exchange, routing_key;
  bool operator==(const MessageAddress&) const = default;
};

struct MessageFacts {
  uint16_t channel = 0;
  std::optional<MessageAddress> address{};  // as the client has it
  std::optional<MessageAddress> sent_to{};  // of a publish or a hop that left for the broker
  std::string route{};                      // of a publish or a hop
  std::string queue{}, consumer_tag{};      // of a delivery
  bool is_return = false;
  std::optional<uint64_t> size_bytes{};  // of the body that the client sent or gets
  std::string store{}, key{};            // of a claim
  std::string message_id{}, trace_id{}, run{};
  uint64_t slip_position = 0, slip_steps = 0;  // no steps: it has no slip
  std::string pipeline{}, next_step{};         // of a hop
  std::optional<int64_t> attempt{};
  std::optional<std::string> failed_step{};  // in an undo

  // For the memory of a queue in which they wait. Only these texts can be longer than 255 bytes.
  size_t bytes() const { return sizeof(MessageFacts) + run.size() + (failed_step ? failed_step->size() : 0); }
};

}  // namespace bellhop

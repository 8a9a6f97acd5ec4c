// RabbitMQ's AMQP 1.0 addresses, in terms of 0-9-1. Names are percent-encoded.
//
//   /queues/Q         the default exchange, with the routing key Q
//   /exchanges/X/K    the exchange X, with the routing key K
//   /exchanges/X      the same with an empty key
//
// The deprecated forms are read too: Q, /queue/Q, /amq/queue/Q, /topic/K, /exchange/X/K and /exchange/X.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace bellhop::proto::amqp10 {

inline constexpr std::string_view management_address = "/management";

struct Address {
  std::string exchange;
  std::string routing_key;
  bool key_is_subject = false;  // /exchange/X: each message's subject is its routing key

  bool is_queue() const { return exchange.empty(); }
};

// Nothing: it has none of these forms, a wrong %, or a name that is empty or longer than 255 bytes.
std::optional<Address> parse_address(std::string_view text);
std::string address_of(std::string_view exchange, std::string_view routing_key);

}  // namespace bellhop::proto::amqp10

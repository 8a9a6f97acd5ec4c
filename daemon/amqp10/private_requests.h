// What the private channel's declarations are in RabbitMQ's management protocol, and what its responses are
// in AMQP 0-9-1. The relay reads reply texts, so they get RabbitMQ's own words. Pure.
#pragma once

#include <string>

#include "daemon/amqp10/names.h"
#include "proto/amqp10/management.h"
#include "proto/topology.h"

namespace bellhop::amqp10 {

// The reason of a channel.close.
struct Refusal {
  uint16_t code = 0;
  std::string text;
};

// With the name of the code in front, as RabbitMQ writes it.
Refusal refusal_of(uint16_t code, std::string_view description);

// The sections of the request. Precondition: it declares or binds a queue, or declares an exchange and is not
// passive.
Buffer management_request(uint64_t id, const proto::TopologyMethod& method);
// Nothing: it has succeeded.
std::optional<Refusal> refusal_in(const v1::ManagementMessage& response, const proto::TopologyMethod& method);
// Appends the -ok frame.
void put_success(Buffer& out, uint16_t channel, const v1::ManagementMessage& response,
                 const proto::TopologyMethod& method);

}  // namespace bellhop::amqp10

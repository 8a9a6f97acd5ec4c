// What becomes of an AMQP 1.0 value that RabbitMQ 4 converts to 0-9-1 and back (its module mc_amqpl).
#pragma once

#include "proto/amqp10/value.h"

namespace bellhop::proto::amqp10 {

// fatal: the broker closes the connection of the consumer that it converts the message for.
enum class Damage : uint8_t { none, changed, fatal };

// Precondition, here and below: the value is well-formed.
Damage damage_of(const Value& value, bool is_nested = false);

// The nearest value that both protocols have, encoded; empty if there is none. It is the same for a value and
// for whatever conversions make of it.
Buffer plain_of(const Value& value);

}  // namespace bellhop::proto::amqp10

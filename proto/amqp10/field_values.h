// Converts between AMQP 1.0 values and the fields of 0-9-1 tables, as RabbitMQ does where it can.
#pragma once

#include "proto/amqp10/value.h"
#include "proto/table.h"

namespace bellhop::proto::amqp10 {

// Appends a field. A symbol becomes a string, a uuid its URN, and a timestamp loses its milliseconds. Nothing
// is appended for a name of more than 255 bytes, a char, a decimal, a described value or an array of items
// without bytes; within a list such a value becomes void. Precondition: the value is well-formed.
void put_as_field(Buffer& out, std::string_view name, const Value& value);
// Appends a value: a table as a map with symbols for keys, a decimal as text, and text that is not UTF-8 as
// binary.
void put_as_value(Buffer& out, const Field& field);
// Appends a map with strings for keys, such as the arguments in a management request.
void put_table_as_map(Buffer& out, Bytes fields);

// urn:uuid: and the dashed digits. Precondition: 16 bytes.
std::string uuid_urn(Bytes uuid);
// A string if it is UTF-8, and otherwise binary.
Value text_value(std::string_view text);

// The annotation x-opt-deaths as the field x-death. Nothing is appended unless it is an array.
void put_deaths_as_field(Buffer& out, const Value& deaths);
// The reverse. Precondition: the field is an array.
void put_deaths_as_value(Buffer& out, const Field& deaths);

}  // namespace bellhop::proto::amqp10

// The names of proto/amqp10/ that this folder uses throughout. Others are written v1::, and those of AMQP
// 0-9-1 proto::.
#pragma once

#include "proto/amqp10/frame.h"

namespace bellhop::amqp10 {

namespace v1 = proto::amqp10;
namespace condition = v1::condition;

// NOLINTBEGIN(misc-unused-using-decls)
using v1::Attach;
using v1::Begin;
using v1::boolean_value;
using v1::Composite;
using v1::Descriptor;
using v1::Detach;
using v1::Disposition;
using v1::Flow;
using v1::Transfer;
using v1::uint_value;
using v1::Value;
// NOLINTEND(misc-unused-using-decls)

inline std::optional<uint32_t> optional_u32(const Composite& composite, size_t field) {
  return composite.has(field) ? std::optional(composite.u32(field)) : std::nullopt;
}

// "amqp:not-found: no queue 'q'", for a log line or a reply text.
inline std::string error_text(const Value& error) {
  const Composite fields = v1::composite_of(error);
  return std::string(fields.text(v1::ErrorField::condition)) + ": " +
         std::string(fields.text(v1::ErrorField::description));
}

}  // namespace bellhop::amqp10

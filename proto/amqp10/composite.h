// The described lists of AMQP 1.0: performatives, SASL frames, outcomes, errors, termini, and a message's
// header and properties. All have one form, so a relay can replace some fields and pass on the others byte
// for byte. Reading allocates nothing.
//
//   Composite flow;
//   if (auto taken = take_composite(body, flow); !taken) ...
//   flow[Flow::delivery_count] = uint_value(flow.u32(Flow::delivery_count) + offset);
//   put_frame(out, channel, flow);
#pragma once

#include <array>

#include "proto/amqp10/value.h"
#include "proto/result.h"

namespace bellhop::proto::amqp10 {

enum class Descriptor : uint8_t {
  unknown = 0,
  open = 0x10,
  begin,
  attach,
  flow,
  transfer,
  disposition,
  detach,
  end,
  close,
  error = 0x1D,
  received = 0x23,
  accepted,
  rejected,
  released,
  modified,
  source,
  target,
  sasl_mechanisms = 0x40,
  sasl_init,
  sasl_challenge,
  sasl_response,
  sasl_outcome,
  header = 0x70,
  delivery_annotations,
  message_annotations,
  properties,
  application_properties,
  data,
  sequence,
  value,
  footer
};

// Of a descriptor that is given as a number or as a name, such as amqp:open:list.
Descriptor descriptor_named(const Value& descriptor);
// Of a described value. Unknown for any other, and for a transaction's coordinator and states.
Descriptor descriptor_of(const Value& value);
// As the specification writes it: "open", "sasl-init".
std::string_view name_of(Descriptor descriptor);
void put_descriptor(Buffer& out, Descriptor descriptor);

// The positions of the fields (specification sections 2.7, 2.8.14, 3.2, 3.4, 3.5 and 5.3.3).
// clang-format off
struct Open { enum : uint8_t { container_id, hostname, max_frame_size, channel_max, idle_time_out,
  outgoing_locales, incoming_locales, offered_capabilities, desired_capabilities, properties }; };
struct Begin { enum : uint8_t { remote_channel, next_outgoing_id, incoming_window, outgoing_window,
  handle_max, offered_capabilities, desired_capabilities, properties }; };
struct Attach { enum : uint8_t { name, handle, role, snd_settle_mode, rcv_settle_mode, source, target,
  unsettled, incomplete_unsettled, initial_delivery_count, max_message_size, offered_capabilities,
  desired_capabilities, properties }; };
struct Flow { enum : uint8_t { next_incoming_id, incoming_window, next_outgoing_id, outgoing_window, handle,
  delivery_count, link_credit, available, drain, echo, properties }; };
struct Transfer { enum : uint8_t { handle, delivery_id, delivery_tag, message_format, settled, more,
  rcv_settle_mode, state, resume, aborted, batchable }; };
struct Disposition { enum : uint8_t { role, first, last, settled, state, batchable }; };
struct Detach { enum : uint8_t { handle, closed, error }; };
struct End { enum : uint8_t { error }; };
struct Close { enum : uint8_t { error }; };
struct ErrorField { enum : uint8_t { condition, description, info }; };
struct Rejected { enum : uint8_t { error }; };
struct Modified { enum : uint8_t { delivery_failed, undeliverable_here, message_annotations }; };
struct Source { enum : uint8_t { address, durable, expiry_policy, timeout, dynamic, dynamic_node_properties,
  distribution_mode, filter, default_outcome, outcomes, capabilities }; };
struct Target { enum : uint8_t { address, durable, expiry_policy, timeout, dynamic, dynamic_node_properties,
  capabilities }; };
struct SaslMechanisms { enum : uint8_t { mechanisms }; };
struct SaslInit { enum : uint8_t { mechanism, initial_response, hostname }; };
struct SaslOutcome { enum : uint8_t { code, additional_data }; };
struct Header { enum : uint8_t { durable, priority, ttl, first_acquirer, delivery_count }; };
struct Properties { enum : uint8_t { message_id, user_id, to, subject, reply_to, correlation_id, content_type,
  content_encoding, absolute_expiry_time, creation_time, group_id, group_sequence, reply_to_group_id }; };
// clang-format on

inline constexpr bool role_sender = false, role_receiver = true;
inline constexpr uint8_t settle_mode_unsettled = 0, settle_mode_settled = 1, settle_mode_mixed = 2;
inline constexpr uint8_t sasl_ok = 0, sasl_auth = 1;

// Borrows what its values borrow. To make one: Composite{Descriptor::detach, {uint_value(handle)}}.
struct Composite {
  Descriptor descriptor = Descriptor::unknown;
  std::array<Value, 14> fields{};

  Value& operator[](size_t field) { return fields[field]; }
  const Value& operator[](size_t field) const { return fields[field]; }
  bool has(size_t field) const { return !fields[field].is_null(); }
  // For fields that the specification gives these types. A ubyte or ushort is read with u32().
  bool flag(size_t field) const { return fields[field].is_true(); }
  uint32_t u32(size_t field, uint32_t absent = 0) const { return static_cast<uint32_t>(u64(field, absent)); }
  uint64_t u64(size_t field, uint64_t absent = 0) const { return has(field) ? fields[field].bits : absent; }
  std::string_view text(size_t field) const { return fields[field].text(); }
};

// Takes a composite off `in`; what stays of a transfer's frame is its payload. Afterwards every mandatory
// field is there, booleans, numbers and texts have their types and ranges, and all values are well-formed.
// An error names the composite and the field.
Result<void> take_composite(Bytes& in, Composite& composite);
// The same for a field: a source, a target, a state or an error. Its descriptor is unknown, and its fields
// are null, if the value is null or is no valid composite.
Composite composite_of(const Value& value);

// Leaves out trailing nulls.
void put_composite(Buffer& out, const Composite& composite);
size_t encoded_bytes(const Composite& composite);
// For use as a field of another composite. The result borrows from `storage`, whose content it replaces.
Value composite_value(Buffer& storage, const Composite& composite);

// These borrow from `storage` in the same way. A description is cut to 400 bytes, so that it fits the
// smallest frame, and made valid UTF-8.
Value error_value(Buffer& storage, std::string_view condition, std::string_view description);
Value rejected_value(Buffer& storage, std::string_view condition, std::string_view description);

namespace condition {
inline constexpr std::string_view internal_error = "amqp:internal-error";
inline constexpr std::string_view not_found = "amqp:not-found";
inline constexpr std::string_view unauthorized_access = "amqp:unauthorized-access";
inline constexpr std::string_view decode_error = "amqp:decode-error";
inline constexpr std::string_view resource_limit_exceeded = "amqp:resource-limit-exceeded";
inline constexpr std::string_view not_allowed = "amqp:not-allowed";
inline constexpr std::string_view invalid_field = "amqp:invalid-field";
inline constexpr std::string_view not_implemented = "amqp:not-implemented";
inline constexpr std::string_view resource_locked = "amqp:resource-locked";
inline constexpr std::string_view precondition_failed = "amqp:precondition-failed";
inline constexpr std::string_view resource_deleted = "amqp:resource-deleted";
inline constexpr std::string_view illegal_state = "amqp:illegal-state";
inline constexpr std::string_view connection_forced = "amqp:connection:forced";
inline constexpr std::string_view framing_error = "amqp:connection:framing-error";
inline constexpr std::string_view window_violation = "amqp:session:window-violation";
inline constexpr std::string_view handle_in_use = "amqp:session:handle-in-use";
inline constexpr std::string_view unattached_handle = "amqp:session:unattached-handle";
inline constexpr std::string_view detach_forced = "amqp:link:detach-forced";
inline constexpr std::string_view message_size_exceeded = "amqp:link:message-size-exceeded";
}  // namespace condition

}  // namespace bellhop::proto::amqp10

#include "daemon/pipeline/reply.h"

#include "daemon/pipeline/body_facts.h"
#include "daemon/pipeline/fill_in.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/header_names.h"
#include "daemon/pipeline/next_stop.h"
#include "daemon/pipeline/payload_modes.h"
#include "proto/amqp10/carried_fields.h"
#include "proto/itinerary.h"
#include "proto/json_members.h"
#include "proto/routing_slip.h"
#include "proto/stack_trace.h"
#include "proto/text.h"
#include "proto/utf8.h"

namespace bellhop {

namespace {

constexpr size_t ticket_uuid_bytes = 36;
constexpr std::string_view batch_format_header = "springBatchFormat";

// Of an AMQP 1.0 body, the content of its one string or binary value.
std::string_view text_of_reply(const proto::ContentHeader& reply, Bytes body) {
  if (!has_amqp10_body(reply) || body.size() < 5) return as_text(body);
  return as_text(body.subspan(std::min<size_t>(body[3] < 0xB0 ? 5 : 8, body.size())));
}

std::optional<std::string> json_member_of(std::string_view json, const std::string& name) {
  constexpr int depth_max = 256;
  if (!proto::is_json(json, depth_max) || !proto::is_json_object(json)) return {};
  for (const auto& [key, value] : proto::json_members(json)) {
    if (value != "null" && proto::json_text(key) == name)
      return proto::json_text(value).value_or(proto::json_compact(value));
  }
  return {};
}

bool may_come_from_reply(std::string_view name) {
  return !is_dropped_by_hop(name) && !name.starts_with("bellhop-") && !name.starts_with("acemq-replay") &&
         !name.starts_with(proto::slip_route_header) && name != proto::itinerary_header &&
         name != proto::amqp10::carried_header;
}

}  // namespace

std::string ticket_stem(std::string_view uuid, uint16_t channel) {
  return std::string(ticket_prefix).append(uuid) + "." + std::to_string(channel) + ".";
}

std::optional<Ticket> parse_ticket(std::string_view text) {
  constexpr size_t channel_at = ticket_prefix.size() + ticket_uuid_bytes + 1;
  if (text.size() <= channel_at || !text.starts_with(ticket_prefix) || text[channel_at - 1] != '.') return {};
  const size_t dot = text.find('.', channel_at);
  if (dot == std::string_view::npos) return {};
  const int64_t channel = proto::decimal_integer(text.substr(channel_at, dot - channel_at)).value_or(0);
  const int64_t tag = proto::decimal_integer(text.substr(dot + 1)).value_or(0);
  if (channel <= 0 || channel > UINT16_MAX || tag <= 0) return {};
  return Ticket{text.substr(0, dot + 1), static_cast<uint16_t>(channel), static_cast<uint64_t>(tag)};
}

std::optional<Buffer> with_ticket(Bytes header_payload, std::string_view ticket) {
  auto decoded = proto::decode_content_header(header_payload);
  if (!decoded) return {};
  const proto::ContentHeader& header = decoded.value();
  HeaderRewrite ticketed(header);
  ticketed.set(proto::reply_to, ticket);
  const std::string_view run = header_text(header.header_fields(), proto::slip_id_header);
  if (header.text(proto::correlation_id).empty() && !run.empty())
    ticketed.set(proto::correlation_id, proto::cut_text(run, UINT8_MAX));
  if (proto::find_field(header.header_fields(), acemq_reply_to_header))
    ticketed.set(acemq_reply_to_header, ticket);
  return ticketed.payload();
}

bool is_ticket_field(const proto::Field& field) {
  return field.name == acemq_reply_to_header && parse_ticket(proto::field_string(field).value_or(""));
}

bool has_ticket(const ParsedHeader& hop) {
  return parse_ticket(hop.has(proto::reply_to) ? hop.text(proto::reply_to) : hop.acemq_reply_to).has_value();
}

void restore_reply_address(proto::ContentHeader& hop, const proto::ContentHeader& input) {
  set_encoded(hop, proto::reply_to, input.property[proto::reply_to]);
  set_encoded(hop, proto::correlation_id, input.property[proto::correlation_id]);
}

bool is_packed(Bytes header_fields) {
  return header_text(header_fields, batch_format_header) == "lengthHeader4";
}

bool describes_body(std::string_view name) {
  return name == jms_type_header || name == batch_format_header || name == "amqp_batchSize";
}

std::optional<Buffer> header_of_reply(const proto::ContentHeader& input, const proto::ContentHeader& reply,
                                      bool is_result) {
  HeaderRewrite hop(input, [](std::string_view name) { return describes_body(name) || name == end_header; });
  proto::TableCursor cursor(reply.header_fields());
  while (const auto field = cursor.next()) {
    if ((may_come_from_reply(field->name) && !is_ticket_field(*field)) || field->name == end_header)
      put(hop.fields, field->raw);
  }
  if (!cursor.ok()) return {};
  if (has_amqp10_body(input)) set_encoded(hop.header, proto::type, {});
  if (is_result) set_encoded(hop.header, proto::type, reply.property[proto::type]);
  keep_payload_properties(hop.header, reply, false);
  hop.body_bytes = reply.body_bytes;
  return hop.payload();
}

std::string error_in_reply(const config::ErrorReply& sign, const proto::ContentHeader& reply, Bytes body) {
  using Kind = config::ErrorReply::Kind;
  auto field = proto::find_field(reply.header_fields(), acemq_error_header);
  if (!field && sign.kind == Kind::header) field = proto::find_field(reply.header_fields(), sign.name);
  std::optional<std::string> error;
  if (field) {
    error = proto::field_text(*field).value_or("");
  } else if (sign.kind == Kind::json) {
    error = json_member_of(trimmed(text_of_reply(reply, body)), sign.name);
  } else if (sign.kind == Kind::type && reply.text(proto::type) == sign.name) {
    error = text_of_reply(reply, body);
  }
  if (!error) return {};
  const bool is_text = !error->empty() && proto::find_invalid_utf8(*error) == std::string::npos;
  return is_text ? proto::shortened_reason(*error) : "error reply";
}

}  // namespace bellhop

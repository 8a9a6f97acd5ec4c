#include "daemon/pipeline/resend.h"

#include "daemon/pipeline/park.h"
#include "daemon/pipeline/payload_modes.h"
#include "daemon/pipeline/reply.h"
#include "daemon/pipeline/stamp.h"
#include "daemon/pipeline/undo.h"
#include "proto/amqp10/view.h"
#include "proto/claim_frame.h"
#include "proto/routing_slip.h"

namespace bellhop {

namespace {

bool belongs_to_slip(std::string_view name) {
  return name.starts_with(proto::slip_route_header) || is_slip_companion(name);
}

// The worker's headers, then those of the input that it lacks. Its framework keeps its own count of tries.
Buffer merged_fields(Bytes own, Bytes input, bool with_inputs_claim, bool is_view) {
  Buffer fields;
  for (proto::TableCursor cursor(own); const auto field = cursor.next();) {
    const std::string_view name = field->name;
    const bool is_count = is_death_header(name) || name == attempt_header || name == error_header;
    if (!belongs_to_slip(name) && !is_ticket_field(*field) && (!is_dropped_by_hop(name) || is_count) &&
        (is_view || name != proto::amqp10::original_header))
      put(fields, field->raw);
  }
  for (proto::TableCursor cursor(input); const auto field = cursor.next();) {
    const std::string_view name = field->name;
    const auto workers = proto::find_field(own, name);
    if (belongs_to_slip(name) || (with_inputs_claim && is_claim_header(name)) ||
        (!is_dropped_by_hop(name) && (!workers || is_ticket_field(*workers))))
      put(fields, field->raw);
  }
  return fields;
}

}  // namespace

Republish resend_of(const Attempt& input, const ResentMessage& resent, BodyFrom body, bool is_amqp10,
                    std::string_view broker_user) {
  Republish resend(resent.to, resent.header.empty() ? input.header : ParsedHeader(resent.header),
                   body == BodyFrom::input ? input.body() : resent.body,
                   [](std::string_view) { return true; });
  proto::ContentHeader& header = resend.header;
  if (parse_ticket(header.text(proto::reply_to))) restore_reply_address(header, input.header);
  for (const proto::Property which :
       {proto::reply_to, proto::correlation_id, proto::message_id, proto::delivery_mode}) {
    if (!header.has(which)) set_encoded(header, which, input.header.property[which]);
  }
  resend.fields =
      merged_fields(header.header_fields(), input.header.table, body == BodyFrom::input, is_amqp10);
  if (input.number > 1) resend.set(resent_attempt_header, input.number);
  rename_for_publishing(resend, broker_user);
  if (body == BodyFrom::input) {
    keep_payload_properties(header, input.header, false);
  } else if (resent.claim) {
    resend.set_claim(*resent.claim);
  } else if (proto::framing_of(resent.body) != proto::Framing::raw) {
    resend.set_body(proto::claim_inline_prefix, resent.body);
  }
  return resend;
}

}  // namespace bellhop

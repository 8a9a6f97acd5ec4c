#include "daemon/pipeline/resend.h"

#include "daemon/base/epoch.h"
#include "daemon/pipeline/carried_expiration.h"
#include "daemon/pipeline/fill_in.h"
#include "daemon/pipeline/park.h"
#include "daemon/pipeline/payload_modes.h"
#include "daemon/pipeline/reply.h"
#include "daemon/pipeline/sent_time.h"
#include "daemon/pipeline/stamp.h"
#include "daemon/pipeline/undo.h"
#include "proto/amqp10/view.h"
#include "proto/frame.h"
#include "proto/method.h"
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

bool put_resend(Buffer& out, const RepublishOn& on, const Attempt& attempt, const Resend& resend,
                const Bytes* withheld_body, bool is_view, bool carries_expiration) {
  const proto::ContentHeader input = proto::decode_content_header(attempt.header).value();
  proto::ContentHeader header = proto::decode_content_header(resend.header).value();
  if (parse_ticket(header.text(proto::reply_to))) restore_reply_address(header, input);
  for (const proto::Property which :
       {proto::reply_to, proto::correlation_id, proto::message_id, proto::delivery_mode}) {
    if (!header.has(which)) set_encoded(header, which, input.property[which]);
  }
  Buffer fields =
      merged_fields(header.header_fields(), input.header_fields(), withheld_body != nullptr, is_view);
  proto::put_field(fields, sent_at_header, epoch_ms());
  if (attempt.number > 1) proto::put_field(fields, resent_attempt_header, attempt.number);
  proto::HeaderEdits edits;
  edits.drop_user_id = put_renamed_fields(fields, header, on.broker_user);
  if (carries_expiration) carry_expiration(fields, edits, header);

  Buffer framed;
  if (withheld_body != nullptr) {
    keep_payload_properties(header, input, false);
  } else if (resend.claim) {
    put_claim_headers(fields, *resend.claim, true);
    move_payload_type(fields, edits, header);
    put(framed, proto::claim_check_prefix);
    put(framed, as_bytes(resend.claim->key));
  } else if (proto::framing_of(resend.body) != proto::Framing::raw) {
    put(framed, proto::claim_inline_prefix);
    put(framed, resend.body);
  }
  const Bytes body = withheld_body != nullptr ? *withheld_body : Bytes(framed.empty() ? resend.body : framed);
  edits.body_bytes = body.size();
  edits.keep = [](const void*, std::string_view) { return false; };
  edits.append = fields;
  proto::put_publish(out, on.channel, {resend.to.exchange, resend.to.routing_key, true, false});
  if (!proto::put_content_header(out, on.channel, header, edits, on.frame_bytes_max)) return false;
  proto::put_body_frames(out, on.channel, body, on.frame_bytes_max);
  return true;
}

}  // namespace bellhop

#include "daemon/pipeline/republish.h"

#include "daemon/pipeline/header_names.h"
#include "daemon/pipeline/stamp.h"
#include "proto/claim_frame.h"

namespace bellhop {

void Republish::set_body(Bytes prefix, Bytes content) {
  Buffer joined(prefix.begin(), prefix.end());
  put(joined, content);
  own_body_ = std::move(joined);
  borrow_body(own_body_);
}

void Republish::set_claim(const Claim& claim) {
  put_claim_headers(fields, claim, true);
  move_payload_type(fields, *this, header);
  set_body(proto::claim_check_prefix, as_bytes(claim.key));
}

Buffer Republish::frames(const RepublishOn& on) const {
  constexpr size_t spare_bytes = 256;  // for the method, the properties and the frames' heads
  Buffer out;
  out.reserve(header.header_fields().size() + append.size() + fields.size() + body_.size() + spare_bytes);
  proto::put_publish(out, on.channel, {to.exchange, to.routing_key, true, is_immediate});
  if (!put_frame(out, on.channel, on.frame_bytes_max)) return {};
  proto::put_body_frames(out, on.channel, body_, on.frame_bytes_max);
  return out;
}

void rename_for_publishing(HeaderRewrite& message, std::string_view broker_user) {
  const proto::ContentHeader& header = message.header;
  for (proto::TableCursor cursor(header.header_fields()); const auto field = cursor.next();) {
    if (field->name == "CC") put_renamed(message.fields, cc_header, *field);
    if (field->name == "BCC") put_renamed(message.fields, bcc_header, *field);
  }
  message.drop_user_id = header.has(proto::user_id) && header.text(proto::user_id) != broker_user;
  if (message.drop_user_id) message.set(user_id_header, header.text(proto::user_id));
}

void rename_for_waiting(HeaderRewrite& message, std::string_view broker_user) {
  rename_for_publishing(message, broker_user);
  message.drop_expiration = message.header.has(proto::expiration);
  if (message.drop_expiration) message.set(expiration_header, message.header.text(proto::expiration));
}

}  // namespace bellhop

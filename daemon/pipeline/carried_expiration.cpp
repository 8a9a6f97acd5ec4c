#include "daemon/pipeline/carried_expiration.h"

#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/header_names.h"
#include "daemon/pipeline/sent_time.h"
#include "proto/frame.h"
#include "proto/routing_slip.h"

namespace bellhop {

void carry_expiration(Buffer& fields, proto::HeaderEdits& edits, const proto::ContentHeader& header) {
  // The broker is to refuse one that is no number.
  edits.drop_expiration = proto::decimal_integer(header.text(proto::expiration)).value_or(-1) >= 0;
  if (edits.drop_expiration) proto::put_field(fields, expiration_header, header.text(proto::expiration));
}

std::optional<Buffer> with_carried_expiration(Bytes header_payload, int64_t now_ms, bool& is_late) {
  // To the broker, 0 means that a consumer must be ready.
  constexpr int64_t at_once_ms = 1000;
  if (as_text(header_payload).find(expiration_header) == std::string_view::npos) return {};
  auto decoded = proto::decode_content_header(header_payload);
  if (!decoded || decoded.value().has(proto::expiration)) return {};
  proto::ContentHeader& header = decoded.value();
  const Bytes fields = header.header_fields();
  const std::string_view text = header_text(fields, expiration_header);
  const int64_t life_ms = proto::decimal_integer(text).value_or(-1);
  // A dead letter has the header too, and so has a start that was made of one.
  const auto slip = proto::RoutingSlip::from(fields, {});
  if (life_ms < 0 || text.size() > UINT8_MAX || !slip || slip->position() == 0 ||
      proto::find_field(fields, error_header))
    return {};
  const int64_t sent_at_ms = sent_at_ms_of(header_payload);
  is_late = sent_at_ms > 0 && now_ms - sent_at_ms > (life_ms == 0 ? at_once_ms : life_ms);
  Buffer encoded;
  set_property(header, proto::expiration, text, encoded);
  proto::HeaderEdits edits;
  edits.keep = [](const void*, std::string_view name) { return name != expiration_header; };
  return edited_header(header, edits, proto::broker_header_frame_bytes_max);
}

}  // namespace bellhop

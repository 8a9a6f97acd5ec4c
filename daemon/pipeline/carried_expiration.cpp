#include "daemon/pipeline/carried_expiration.h"

#include "daemon/pipeline/header_names.h"

namespace bellhop {

void carry_expiration(HeaderRewrite& message) {
  const std::string_view text = message.header.text(proto::expiration);
  // The broker is to refuse one that is no number.
  message.drop_expiration = proto::decimal_integer(text).value_or(-1) >= 0;
  if (message.drop_expiration) message.set(expiration_header, text);
}

std::optional<Buffer> with_carried_expiration(const ParsedHeader& header, int64_t now_ms, bool& is_late) {
  // To the broker, 0 means that a consumer must be ready.
  constexpr int64_t at_once_ms = 1000;
  const std::string_view text = header.carried_expiration;
  const int64_t life_ms = proto::decimal_integer(text).value_or(-1);
  // A dead letter has the header too, and so has a start that was made of one.
  if (life_ms < 0 || text.size() > UINT8_MAX || header.has(proto::expiration) || !header.has_route() ||
      header.slip.position == 0 || proto::find_field(header.table, error_header))
    return {};
  is_late = header.sent_at_ms > 0 && now_ms - header.sent_at_ms > (life_ms == 0 ? at_once_ms : life_ms);
  HeaderRewrite restored(header, [](std::string_view name) { return name == expiration_header; });
  restored.set(proto::expiration, text);
  return restored.payload();
}

}  // namespace bellhop

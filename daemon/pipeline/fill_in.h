// What bellhop adds to a message of the client on its way to the broker, as its plan says: a message id and a
// delivery mode where it has none, and the inline prefix. Pure.
#pragma once

#include <string_view>

#include "config/routing_table.h"
#include "proto/claim_frame.h"
#include "proto/content_header.h"
#include "proto/uuid.h"

namespace bellhop {

// Notes in `edits` what a message with this header gets. Returns its message id as it is sent, a view into
// the header or into `made`; empty when it has none.
[[gnu::flatten]] inline std::string_view fill_in(proto::HeaderEdits& edits, const config::Plan& plan,
                                                 const proto::ContentHeader& header,
                                                 proto::UuidGenerator& uuids,
                                                 proto::UuidGenerator::Text& made) {
  if (!header.has(proto::delivery_mode) && plan.stamp.delivery_mode != config::DeliveryMode::keep)
    edits.delivery_mode = static_cast<uint8_t>(plan.stamp.delivery_mode);
  if (header.has(proto::message_id)) return header.text(proto::message_id);
  if (!plan.stamp.fill_message_id) return {};
  made = uuids.next();
  edits.message_id = proto::view(made);
  return edits.message_id;
}

// RabbitMQ decodes the body of a message with this type as AMQP 1.0 sections, for an AMQP 1.0 consumer and
// for a stream. A claim or a prefix is none, and costs the connection of whoever meets it.
inline constexpr std::string_view amqp10_type = "amqp-1.0";
inline bool has_amqp10_body(const proto::ContentHeader& header) {
  return header.text(proto::type) == amqp10_type;
}

// Whether a body that stays in its message gets the inline prefix. One that looks framed needs it, so that it
// comes back as it is; all others where the route says so. `must_stay_raw`: its reader may have no
// bellhop (a direct reply), or is RabbitMQ itself (an AMQP 1.0 body).
inline bool needs_inline_prefix(const config::ClaimCheck& rule, proto::Framing framing,
                                bool must_stay_raw = false) {
  if (framing != proto::Framing::raw) return !rule.pass_already_framed;
  return rule.enabled && rule.inline_always && !must_stay_raw;
}

}  // namespace bellhop

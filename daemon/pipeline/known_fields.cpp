#include "daemon/pipeline/known_fields.h"

#include <algorithm>

#include "config/plan_header.h"
#include "config/queue_names.h"
#include "daemon/pipeline/header_names.h"
#include "daemon/pipeline/sent_time.h"
#include "daemon/pipeline/stamp.h"
#include "proto/amqp10/carried_fields.h"
#include "proto/claim_frame.h"
#include "proto/itinerary.h"
#include "proto/trace_context.h"

namespace bellhop {

// Inlined, most of the comparisons are of lengths.
[[gnu::flatten]] KnownFields::KnownFields(Bytes fields) : table(fields) {
  for (proto::TableCursor cursor(fields); const auto field = cursor.next();) {
    if (slip.read(*field)) continue;
    const std::string_view name = field->name;
    const auto text = [&field] { return proto::field_string(*field).value_or(""); };
    const auto count = [&field](int64_t least) {
      return static_cast<uint32_t>(
          std::clamp<int64_t>(proto::field_integer(*field).value_or(0), least, INT32_MAX));
    };
    if (name == proto::itinerary_header) itinerary = text();
    if (name == config::plan_header && !plan) plan = text();
    if (name == claim_key_header) claim_key = text();
    if (name == claim_size_header) claim_bytes = proto::field_integer(*field).value_or(-1);
    if (name == sent_at_header && sent_at_ms == 0) sent_at_ms = proto::field_integer(*field).value_or(0);
    if (name == attempt_header) attempt = count(1);
    if (name == replay_count_header) replays = count(0);
    if (name == ack_header && !ack) ack = proto::field_integer(*field).value_or(0);
    if (name == acemq_reply_to_header) acemq_reply_to = text();
    if (name == expiration_header) carried_expiration = text();
    if (name == proto::amqp10::carried_header) has_carried_fields = true;
    if (name == "task") has_task = true;
    if (is_retry_header(name)) has_retry = true;
    if (name == failed_step_header) is_undoing = true;
    if (name.ends_with(proto::traceparent_header)) is_traced = true;
  }
  uint64_t index = 0, name_bytes = 0;
  for (auto rest = slip.route, each = proto::take_step(rest); !each.empty();
       each = proto::take_step(rest), ++index) {
    if (index == slip.position) step = each;
    if (index == slip.position + 1) next_step = each;
    last_step = each;
    name_bytes += each.size();
  }
  is_route_trimmed = name_bytes + index == slip.route.size() + 1;
  is_undoing = is_undoing && last_step == config::failed_step && !itinerary;
}

ParsedHeader::ParsedHeader(const Result<proto::ContentHeader>& decoded)
    : ContentHeader(decoded ? decoded.value() : ContentHeader{}),
      KnownFields(header_fields()),
      is_readable(decoded.ok()) {}

bool ParsedHeader::has_claim() const {
  return claim_key && body_bytes == proto::claim_prefix_bytes + claim_key->size();
}

uint64_t ParsedHeader::payload_bytes() const {
  return has_claim() && claim_bytes >= 0 ? static_cast<uint64_t>(claim_bytes) : body_bytes;
}

}  // namespace bellhop

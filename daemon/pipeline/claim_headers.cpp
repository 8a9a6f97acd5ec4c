#include "daemon/pipeline/claim_headers.h"

#include "daemon/pipeline/fill_in.h"
#include "daemon/pipeline/stamp.h"
#include "proto/table.h"

namespace bellhop {

namespace {

constexpr size_t claim_body_bytes_max = 65536;  // docs/wire-format.md, "Claim frame"

}  // namespace

ClaimHeaders claim_headers_of(Bytes header_fields, std::string_view key) {
  std::string_view named_key, store, xxh128, type;
  std::optional<int64_t> size, time;
  std::optional<std::string_view> place;
  proto::TableCursor cursor(header_fields);
  while (const auto field = cursor.next()) {
    const auto text = [&] { return proto::field_string(*field).value_or(std::string_view{}); };
    if (field->name == claim_key_header) named_key = text();
    if (field->name == claim_store_header) store = text();
    if (field->name == claim_size_header) size = proto::field_integer(*field);
    if (field->name == claim_time_header) time = proto::field_integer(*field);
    if (field->name == claim_xxh128_header) xxh128 = text();
    if (field->name == claim_type_header) type = text();
    if (field->name == claim_place_header) place = text();
  }
  ClaimHeaders out;
  if (named_key.empty() || named_key != key) return out;
  out.are_there = true;
  out.store = store;
  out.has_damaged_place = place && !is_place_id(*place);
  if (place && !out.has_damaged_place) out.place = *place;
  out.has_amqp10_type = type == amqp10_type;
  if (size && *size >= 0) out.expected.size_bytes = static_cast<uint64_t>(*size);
  if (time && *time > 0) out.written_at_ms = *time;
  if (!xxh128.empty()) out.expected.xxh128 = std::string(xxh128);
  return out;
}

SendOn how_to_send_on(const ClaimHeaders& headers, std::optional<uint64_t> retention_ms, int64_t now_ms) {
  if (headers.written_at_ms == 0 || !headers.expected.size_bytes) return SendOn::ask_the_store;
  constexpr int64_t day_ms = 86'400'000;
  const int64_t age_ms_max = retention_ms ? static_cast<int64_t>(*retention_ms / 10) : day_ms;
  const bool is_old =
      headers.written_at_ms < now_ms - age_ms_max || headers.written_at_ms > now_ms + age_ms_max;
  return is_old ? SendOn::copy_first : SendOn::as_it_is;
}

std::optional<std::string> claim_key_of(Bytes body) {
  if (proto::framing_of(body) != proto::Framing::claim || body.size() > claim_body_bytes_max)
    return std::nullopt;
  return std::string(as_text(body.subspan(proto::claim_prefix_bytes)));
}

}  // namespace bellhop

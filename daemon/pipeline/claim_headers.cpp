#include "daemon/pipeline/claim_headers.h"

#include "daemon/pipeline/fill_in.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/stamp.h"
#include "proto/routing_slip.h"
#include "proto/table.h"
#include "proto/text.h"

namespace bellhop {

namespace {

constexpr size_t claim_body_bytes_max = 65536;  // docs/wire-format.md, "Claim frame"
constexpr size_t originals_max = 16;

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

// The list ends with the claim's own key, because an older sidecar lets the header pass on to other payloads.
std::vector<std::string> originals_of(Bytes header_fields, std::string_view key) {
  std::vector<std::string> keys = proto::split_route(header_text(header_fields, claim_copies_header));
  if (keys.empty() || keys.back() != key || keys.size() > originals_max + 1) return {};
  keys.pop_back();
  return keys;
}

void put_originals(Buffer& out, Bytes header_fields, const std::string& key, const std::string& copy_key) {
  std::vector<std::string> keys = originals_of(header_fields, key);
  if (copy_key != key) keys.push_back(key);
  // Copies are a tenth of the failed store's retention apart, so the oldest of so many has expired.
  if (keys.size() > originals_max) keys.erase(keys.begin() + 1);
  if (!keys.empty()) proto::put_field(out, claim_copies_header, joined(keys, ",") + "," + copy_key);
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

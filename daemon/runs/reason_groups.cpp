#include "daemon/runs/reason_groups.h"

#include <fmt/format.h>

#include <algorithm>

#include "proto/claim_frame.h"
#include "proto/text.h"

namespace bellhop {

namespace {

constexpr size_t masked_bytes_max = 1024;  // a run event has no more of a reason
constexpr size_t uuid_text_bytes = 36, hex_id_digits_min = 8;

bool is_decimal(char c) {
  return c >= '0' && c <= '9';
}

bool is_in_word(char c) {
  return is_decimal(c) || (lower_letter(c) >= 'a' && lower_letter(c) <= 'z');
}

bool is_number_or_id(std::string_view word) {
  return std::ranges::any_of(word, is_decimal) ||
         (word.size() >= hex_id_digits_min &&
          std::ranges::all_of(word, [](char c) { return hex_value(c) >= 0; }));
}

}  // namespace

std::string masked_reason(std::string_view reason) {
  std::string out;
  for (std::string_view rest = reason.substr(0, masked_bytes_max); !rest.empty();) {
    // A part of a UUID may have no digit.
    const bool is_uuid = rest.size() >= uuid_text_bytes && rest[8] == '-' &&
                         proto::is_issued_key(rest.substr(0, uuid_text_bytes));
    const auto word_bytes = static_cast<size_t>(std::ranges::find_if_not(rest, is_in_word) - rest.begin());
    const std::string_view word = rest.substr(0, is_uuid ? uuid_text_bytes : std::max<size_t>(word_bytes, 1));
    rest.remove_prefix(word.size());
    if (!is_uuid && !is_number_or_id(word)) {
      out += word;
    } else if (out.ends_with("#.") || out.ends_with("#,") || out.ends_with("#:") || out.ends_with("#-")) {
      out.pop_back();  // 1.5, a date or an address is one number
    } else {
      out += '#';
    }
  }
  return out;
}

// The upper bits of FNV-1a, after one more round so that the last byte reaches them.
std::string group_id_of(std::string_view masked) {
  constexpr uint64_t prime = 0x100000001b3;
  uint64_t hash = 0xcbf29ce484222325;
  for (const char c : masked) hash = (hash ^ static_cast<uint8_t>(c)) * prime;
  return fmt::format("{:016x}", (hash ^ (hash >> 32)) * prime).substr(0, group_id_digits);
}

void GroupTotals::add(const GroupTotals& more) {
  count += more.count;
  payload_bytes += more.payload_bytes;
  if (oldest_ms == 0 || (more.oldest_ms != 0 && more.oldest_ms < oldest_ms)) oldest_ms = more.oldest_ms;
  newest_ms = std::max(newest_ms, more.newest_ms);
}

}  // namespace bellhop

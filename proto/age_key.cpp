#include "proto/age_key.h"

#include "proto/bytes.h"
#include "proto/text.h"

namespace bellhop::proto {

namespace {

constexpr std::string_view bech32_digits = "qpzry9x8gf2tvdw0s3jn54khce6mua7l";
constexpr size_t key_digits = 52, checksum_digits = 6;

// `prefix` ends with the separator, which the checksum does not cover.
uint32_t bech32_residue(std::string_view prefix, Bytes digits) {
  constexpr uint32_t generator[] = {0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd, 0x2a1462b3};
  uint32_t residue = 1;
  const auto add = [&](uint32_t digit) {
    const uint32_t top = residue >> 25;
    residue = ((residue & 0x1ffffff) << 5) ^ digit;
    for (size_t bit = 0; bit < 5; ++bit) residue ^= ((top >> bit) & 1) != 0 ? generator[bit] : 0;
  };
  prefix.remove_suffix(1);
  for (const char c : prefix) add(static_cast<uint32_t>(lower_letter(c)) >> 5);
  add(0);
  for (const char c : prefix) add(static_cast<uint32_t>(lower_letter(c)) & 31);
  for (const uint8_t digit : digits) add(digit);
  return residue;
}

std::string bech32_text(std::string_view prefix, const AgeKey& key) {
  Buffer digits(key_digits + checksum_digits);
  for (size_t bit = 0; bit < key.size() * 8; ++bit) {
    if (((key[bit / 8] >> (7 - bit % 8)) & 1) != 0) digits[bit / 5] |= static_cast<uint8_t>(16 >> (bit % 5));
  }
  const uint32_t checksum = bech32_residue(prefix, digits) ^ 1;
  for (size_t i = 0; i < checksum_digits; ++i)
    digits[key_digits + i] = static_cast<uint8_t>((checksum >> (5 * (checksum_digits - 1 - i))) & 31);
  std::string text(prefix);
  const bool is_upper = prefix == age_identity_prefix;
  for (const uint8_t digit : digits)
    text += is_upper ? upper_letter(bech32_digits[digit]) : bech32_digits[digit];
  return text;
}

Result<AgeKey> parse_bech32(std::string_view prefix, std::string_view text) {
  if (!text.starts_with(prefix)) return Error{"does not begin with " + std::string(prefix)};
  if (const size_t size = prefix.size() + key_digits + checksum_digits; text.size() != size)
    return Error{"has " + std::to_string(text.size()) + " characters instead of " + std::to_string(size)};
  AgeKey key{};
  for (size_t bit = 0; bit < key.size() * 8; ++bit) {
    const size_t digit = bech32_digits.find(lower_letter(text[prefix.size() + bit / 5]));
    if (((digit >> (4 - bit % 5)) & 1) != 0) key[bit / 8] |= static_cast<uint8_t>(128 >> (bit % 8));
  }
  // A key has one spelling, so this checks the digits, their case, the padding and the checksum.
  if (bech32_text(prefix, key) != text) return Error{"has a wrong checksum: a character was changed"};
  return key;
}

}  // namespace

std::string age_recipient_text(const AgeKey& public_key) {
  return bech32_text(age_recipient_prefix, public_key);
}

std::string age_identity_text(const AgeKey& secret_key) {
  return bech32_text(age_identity_prefix, secret_key);
}

Result<AgeKey> parse_age_recipient(std::string_view text) {
  return parse_bech32(age_recipient_prefix, text);
}

Result<AgeKey> parse_age_identity(std::string_view text) {
  return parse_bech32(age_identity_prefix, text);
}

}  // namespace bellhop::proto

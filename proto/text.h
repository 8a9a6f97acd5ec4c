// Small operations on text that every part needs. Letters are ASCII's, whatever the locale.
#pragma once

#include <algorithm>
#include <charconv>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "proto/bytes.h"

namespace bellhop {

inline constexpr std::string_view white_space = " \t\r\n";

// Without `blanks` at either end.
inline std::string_view trimmed(std::string_view text, std::string_view blanks = white_space) {
  text.remove_prefix(std::min(text.find_first_not_of(blanks), text.size()));
  return text.substr(0, text.find_last_not_of(blanks) + 1);
}

// Takes `prefix` off `text`. False: the text does not begin with it.
inline bool take_prefix(std::string_view& text, std::string_view prefix) {
  if (!text.starts_with(prefix)) return false;
  text.remove_prefix(prefix.size());
  return true;
}

// Takes the first part off `text`, and returns it without its separator.
inline std::string_view take_part(std::string_view& text, char separator) {
  const std::string_view part = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(part.size() + 1, text.size()));
  return part;
}

// Takes the first line off `text`, and returns it without its newline.
inline std::string_view take_line(std::string_view& text) {
  return take_part(text, '\n');
}

// Decimal digits and nothing else, but for a minus if Number is signed. Nothing also when it does not fit.
template <typename Number>
std::optional<Number> whole_number(std::string_view text) {
  Number value{};
  const char* const end = text.data() + text.size();
  const auto [stop, fault] = std::from_chars(text.data(), end, value);
  return fault == std::errc{} && stop == end ? std::optional(value) : std::nullopt;
}

inline bool is_decimal_digit(char c) {
  return c >= '0' && c <= '9';
}
inline bool is_printable(char c) {
  return c >= ' ' && c <= '~';
}
inline bool is_control_character(char c) {
  return static_cast<unsigned char>(c) < 0x20 || c == 0x7f;
}
inline bool is_alphanumeric(char c) {
  return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
}
inline char lower_letter(char c) {
  return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
}
inline char upper_letter(char c) {
  return c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
}
inline std::string lower_case(std::string_view text) {
  std::string out(text);
  for (char& c : out) c = lower_letter(c);
  return out;
}
inline bool equals_ignoring_case(std::string_view one, std::string_view other) {
  return std::ranges::equal(one, other, {}, lower_letter, lower_letter);
}

// Lower-case digits, two a byte.
inline void put_hex(std::string& out, Bytes bytes) {
  constexpr std::string_view digits = "0123456789abcdef";
  out.resize(out.size() + 2 * bytes.size());
  char* at = out.data() + out.size() - 2 * bytes.size();
  for (const uint8_t byte : bytes) {
    *at++ = digits[byte >> 4];
    *at++ = digits[byte & 15];
  }
}
inline std::string to_hex(Bytes bytes) {
  std::string text;
  put_hex(text, bytes);
  return text;
}
inline std::string hex_of_byte(char byte) {
  return to_hex(as_bytes({&byte, 1}));
}
// Of a digit in either case; negative for any other character.
inline int hex_value(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  c = lower_letter(c);
  return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

// False: these are not two digits for each byte of `into`.
inline bool read_hex(std::string_view digits, std::span<uint8_t> into) {
  if (digits.size() != 2 * into.size()) return false;
  for (size_t i = 0; i < into.size(); ++i) {
    const int high = hex_value(digits[2 * i]), low = hex_value(digits[2 * i + 1]);
    if (high < 0 || low < 0) return false;
    into[i] = static_cast<uint8_t>(high * 16 + low);
  }
  return true;
}

// Each item as `show` writes it, with `separator` between them.
template <typename Items, typename Show = std::identity>
std::string joined(const Items& items, std::string_view separator, Show show = {}) {
  std::string out;
  for (const auto& item : items) {
    if (!out.empty()) out += separator;
    out += show(item);
  }
  return out;
}

// Whether `wanted` equals one of `items`.
bool is_among(const auto& wanted, const auto& items) {
  return std::find(std::begin(items), std::end(items), wanted) != std::end(items);
}

}  // namespace bellhop

#include "proto/percent.h"

#include <algorithm>

#include "proto/text.h"
#include "proto/utf8.h"

namespace bellhop::proto {

namespace {

constexpr size_t segment_bytes_max = 255;

void put_percent(std::string& out, char c) {
  constexpr std::string_view digits = "0123456789ABCDEF";
  const auto byte = static_cast<unsigned char>(c);
  out += '%';
  out += digits[byte >> 4];
  out += digits[byte & 15];
}

}  // namespace

bool is_unreserved(char c) {
  return is_alphanumeric(c) || c == '-' || c == '.' || c == '_' || c == '~';
}

int percent_escape_at(std::string_view text, size_t at) {
  if (at + 2 >= text.size()) return -1;
  const int high = hex_value(text[at + 1]), low = hex_value(text[at + 2]);
  return high < 0 || low < 0 ? -1 : high * 16 + low;
}

Result<std::string> percent_decoded(std::string_view text) {
  std::string out;
  out.reserve(text.size());
  for (size_t at = 0; at < text.size(); ++at) {
    if (text[at] != '%') {
      out += text[at];
      continue;
    }
    const int byte = percent_escape_at(text, at);
    if (byte < 0)
      return Error{"'" + std::string(text.substr(at, 3)) +
                   "' is not a % with two hex digits (a % itself is %25)"};
    out += static_cast<char>(byte);
    at += 2;
  }
  return out;
}

std::string percent_encoded(std::string_view text) {
  std::string out;
  for (const char c : text) {
    if (is_unreserved(c))
      out += c;
    else
      put_percent(out, c);
  }
  return out;
}

std::string header_encoded(std::string_view text) {
  std::string out;
  for (size_t at = 0; at < text.size(); ++at) {
    const bool is_outer_blank = text[at] == ' ' && (at == 0 || at + 1 == text.size());
    if (is_printable(text[at]) && text[at] != '%' && !is_outer_blank)
      out += text[at];
    else
      put_percent(out, text[at]);
  }
  return out;
}

bool is_plain_header(std::string_view text) {
  return std::all_of(text.begin(), text.end(), is_printable) && !text.starts_with(' ') &&
         !text.ends_with(' ');
}

Result<std::vector<std::string>> path_segments(std::string_view path) {
  if (!path.starts_with('/')) return Error{"the path does not begin with /"};
  std::vector<std::string> segments;
  while (!path.empty()) {
    path.remove_prefix(1);
    const std::string_view encoded = path.substr(0, path.find('/'));
    path.remove_prefix(encoded.size());
    auto segment = percent_decoded(encoded);
    if (!segment) return Error{"the path: " + segment.error()};
    if (find_invalid_utf8(segment.value()) != std::string_view::npos)
      return Error{"the path: '" + std::string(encoded) + "' is not UTF-8"};
    if (segment.value().size() > segment_bytes_max)
      return Error{"the path: a name of " + std::to_string(segment.value().size()) +
                   " bytes; AMQP allows 255"};
    segments.push_back(std::move(segment.value()));
  }
  return segments;
}

}  // namespace bellhop::proto

#include "daemon/base/printable.h"

#include <fmt/format.h>

#include <algorithm>

#include "proto/utf8.h"

namespace bellhop {

std::string printable(std::string_view text, size_t bytes_max) {
  std::string out;
  while (!text.empty()) {
    if (out.size() >= bytes_max) return out + fmt::format("... ({} bytes more)", text.size());
    const size_t length = std::max<size_t>(proto::utf8_length(text), 1);
    std::string_view rest = text;
    const auto code_point = proto::take_code_point(rest);
    if (!code_point) {
      out += fmt::format("\\x{:02x}", static_cast<unsigned char>(text.front()));
    } else if (*code_point == '\n') {
      out += "\\n";
    } else if (*code_point == '\t') {
      out += "\\t";
    } else if (proto::is_control(*code_point)) {
      out += fmt::format("\\x{:02x}", *code_point);
    } else {
      out += text.substr(0, length);
    }
    text.remove_prefix(length);
  }
  return out;
}

std::string printable_json(std::string_view json) {
  std::string out;
  while (!json.empty()) {
    const size_t length = std::max<size_t>(proto::utf8_length(json), 1);
    std::string_view rest = json;
    const uint32_t code_point = proto::take_code_point(rest).value_or(0);
    if (code_point >= 0x7f && code_point < 0xa0)
      out += fmt::format("\\u{:04x}", code_point);
    else
      out += json.substr(0, length);
    json.remove_prefix(length);
  }
  return out;
}

}  // namespace bellhop

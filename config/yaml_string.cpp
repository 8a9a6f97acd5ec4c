#include "config/yaml_string.h"

#include "proto/text.h"

namespace bellhop::config {

std::string yaml_string(std::string_view text) {
  std::string out = "\"";
  for (const char c : text) {
    if (is_control_character(c))
      out += "\\x" + hex_of_byte(c);
    else if (c == '"' || c == '\\')
      out += {'\\', c};
    else
      out += c;
  }
  return out + '"';
}

}  // namespace bellhop::config

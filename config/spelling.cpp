#include "config/spelling.h"

#include <algorithm>

namespace bellhop::config {

bool is_word(std::string_view text, std::string_view word) {
  const auto folded = [](char c) { return c == '-' ? '_' : lower_letter(c); };
  return std::ranges::equal(trimmed(text), word, {}, folded, folded);
}

std::optional<size_t> find_choice(std::string_view text, const std::vector<std::string>& names) {
  for (size_t i = 0; i < names.size(); ++i) {
    if (is_word(text, names[i]) || (names[i] == "warn" && is_word(text, "warning"))) return i;
  }
  return {};
}

std::optional<bool> parse_boolean(std::string_view text) {
  if (find_choice(text, {"true", "yes", "on", "y", "1"})) return true;
  if (find_choice(text, {"false", "no", "off", "n", "0"})) return false;
  return {};
}

}  // namespace bellhop::config

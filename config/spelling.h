// Words as people spell them, in the file, on the command line and in a URL's query.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "proto/text.h"

namespace bellhop::config {

// Whether `text` is `word` in any case, with - for _, and with blanks around it.
bool is_word(std::string_view text, std::string_view word);
// The index of the name that `text` spells. `warning` is `warn`.
std::optional<size_t> find_choice(std::string_view text, const std::vector<std::string>& names);
// true, yes, on, y, 1 and their opposites.
std::optional<bool> parse_boolean(std::string_view text);

}  // namespace bellhop::config

#include "daemon/http_api/preferences.h"

#include <algorithm>

#include "proto/text.h"

namespace bellhop {

namespace {

// Takes the first preference off `list`. A comma in a quoted string does not end it.
std::string_view take_preference(std::string_view& list) {
  size_t end = 0;
  for (bool is_quoted = false; end < list.size() && (is_quoted || list[end] != ','); ++end) {
    if (list[end] == '"') is_quoted = !is_quoted;
    if (list[end] == '\\' && is_quoted) ++end;
  }
  const std::string_view preference = list.substr(0, end);
  list.remove_prefix(std::min(end + 1, list.size()));
  return preference;
}

}  // namespace

bool has_preference(std::span<const proto::HttpHeader> headers, std::string_view name) {
  for (const proto::HttpHeader& header : headers) {
    if (!equals_ignoring_case(header.name, "Prefer")) continue;
    for (std::string_view list = header.value; !list.empty();) {
      const std::string_view preference = take_preference(list);
      if (equals_ignoring_case(trimmed(preference.substr(0, preference.find_first_of("=;"))), name))
        return true;
    }
  }
  return false;
}

}  // namespace bellhop

#include "daemon/cli/inspect/words.h"

#include <fmt/format.h>

#include <algorithm>

#include "daemon/base/size_text.h"
#include "proto/itinerary.h"
#include "proto/text.h"

namespace bellhop {

namespace {

constexpr int64_t minute_s = 60, hour_s = 60 * minute_s, day_s = 24 * hour_s;

std::string with_rest(int64_t seconds, int64_t unit_s, std::string_view unit, int64_t rest_s,
                      std::string_view rest_unit) {
  const int64_t count = seconds / unit_s, rest = seconds % unit_s / rest_s;
  const std::string head = fmt::format("{} {}", count, unit);
  return rest == 0 ? head : fmt::format("{} {} {}", head, rest, rest_unit);
}

}  // namespace

std::string bytes_in_words(uint64_t bytes) {
  if (bytes < 10000) return counted(bytes, "byte");
  return fmt::format("{} ({} bytes)", size_text(bytes), bytes);
}

std::string time_in_words(int64_t seconds) {
  if (seconds < 2 * minute_s) return fmt::format("{} s", std::max<int64_t>(seconds, 0));
  if (seconds < hour_s) return fmt::format("{} min", seconds / minute_s);
  if (seconds < day_s) return with_rest(seconds, hour_s, "h", minute_s, "min");
  return with_rest(seconds, day_s, seconds < 2 * day_s ? "day" : "days", hour_s, "h");
}

std::string utc_in_words(int64_t epoch_s) {
  std::string text = proto::utc_seconds(epoch_s);
  std::replace(text.begin(), text.end(), 'T', ' ');
  text.pop_back();  // the Z
  return text + " UTC";
}

std::string counted(uint64_t count, std::string_view what) {
  std::string number = std::to_string(count);
  for (size_t at = number.size(); at > 3;) number.insert(at -= 3, ",");
  return fmt::format("{} {}{}", number, what, count == 1 ? "" : "s");
}

std::string printable_lines(std::string_view text, size_t indent) {
  std::string out;
  while (!text.empty()) {
    std::string_view row = take_part(text, '\n');
    if (row.ends_with('\r')) row.remove_suffix(1);
    if (row.empty()) continue;
    if (!out.empty()) out += '\n' + std::string(indent, ' ');
    while (take_prefix(row, "\t")) out += "    ";
    out += printable_line(row);
  }
  return out;
}

}  // namespace bellhop

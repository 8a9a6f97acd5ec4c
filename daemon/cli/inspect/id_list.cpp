#include "daemon/cli/inspect/id_list.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <set>

#include "proto/text.h"
#include "proto/utf8.h"

namespace bellhop {

namespace {

constexpr std::string_view byte_order_mark = "\uFEFF";
// Lists that were joined have a byte order mark in the middle. The last three come from web pages.
constexpr std::array<std::string_view, 6> paddings{" ", "\t", byte_order_mark, "\u00A0", "\u202F", "\u200B"};

std::string_view without_padding(std::string_view text) {
  for (size_t before = SIZE_MAX; text.size() != before;) {
    before = text.size();
    for (const std::string_view padding : paddings) {
      take_prefix(text, padding);
      if (text.ends_with(padding)) text.remove_suffix(padding.size());
    }
  }
  return text;
}

// Empty for an empty line.
Result<std::string_view> id_in_line(std::string_view line) {
  if (proto::find_invalid_utf8(line) != std::string_view::npos)
    return Error{"is not UTF-8: save the list as UTF-8"};
  line = without_padding(line);
  if (line.size() >= 2 && line.front() == '"' && line.find('"', 1) == line.size() - 1)
    line = without_padding(line.substr(1, line.size() - 2));
  if (line.contains('\t') || line.starts_with('"'))
    return Error{"has several columns or stray quotes: save only the column with the ids"};
  if (std::ranges::any_of(line, is_control_character))
    return Error{"has a control character: save the list as plain text"};
  return line;
}

Result<void> add_listed_ids(std::istream& in, std::vector<std::string>& ids) {
  const std::string whole(std::istreambuf_iterator<char>(in), {});
  if (whole.starts_with("PK\3\4"))
    return Error{
        "standard input is a workbook or another ZIP file: save the column with the ids as CSV in UTF-8"};
  if (whole.contains('\0') || whole.starts_with("\xFF\xFE") || whole.starts_with("\xFE\xFF"))
    return Error{
        "standard input is UTF-16 or no text at all: save the list as UTF-8, in PowerShell with `Set-Content "
        "-Encoding utf8`"};
  std::string_view rest = whole;
  for (size_t number = 1; !rest.empty(); ++number) {
    const std::string_view line = rest.substr(0, rest.find_first_of("\r\n"));
    rest.remove_prefix(line.size());
    take_prefix(rest, "\r");
    take_prefix(rest, "\n");
    const auto id = id_in_line(line);
    if (!id) return Error{fmt::format("line {} of standard input {}", number, id.error())};
    if (!id.value().empty()) ids.emplace_back(id.value());
  }
  return {};
}

}  // namespace

Result<std::vector<std::string>> read_ids(const std::vector<std::string>& words, std::istream& in) {
  std::vector<std::string> ids;
  for (const std::string& word : words) {
    // Most likely a script's variable that is not set.
    if (word.empty()) return Error{"an ID is empty"};
    if (word.starts_with(byte_order_mark) || word.ends_with('\r'))
      return Error{
          fmt::format("the ID '{}' has a file's byte order mark or carriage return: give that file as "
                      "standard input, with the ID -",
                      word)};
    if (word != "-")
      ids.push_back(word);
    else if (const auto added = add_listed_ids(in, ids); !added)
      return Error{added.error()};
  }
  if (ids.empty()) return Error{"standard input has no id"};
  std::set<std::string> seen;
  std::erase_if(ids, [&seen](const std::string& id) { return !seen.insert(id).second; });
  return ids;
}

}  // namespace bellhop

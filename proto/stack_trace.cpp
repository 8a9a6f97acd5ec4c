#include "proto/stack_trace.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "proto/text.h"
#include "proto/utf8.h"

namespace bellhop::proto {

namespace {

constexpr std::string_view omission_line = omitted_lines.substr(1, omitted_lines.size() - 2);

bool skip_through(std::string_view& text, std::string_view mark) {
  const size_t at = text.find(mark);
  if (at == std::string_view::npos) return false;
  text.remove_prefix(at + mark.size());
  return true;
}

// The name at the start: KeyError, java.io.IOException, Net::ReadTimeout or App\OutOfStock.
std::string_view leading_type(std::string_view text) {
  size_t end = 0;
  for (; end < text.size(); ++end) {
    const char c = text[end];
    if (c == ':' && text.substr(end).starts_with("::"))
      ++end;
    else if (c == '<' && text.substr(end).starts_with("<locals>"))
      end = text.find('>', end);
    else if (!is_alphanumeric(c) && c != '_' && c != '.' && c != '$' && c != '\\')
      break;
  }
  return text.substr(0, end);
}

// A class's name begins with a capital, and is not all capitals as DETAIL or a log level is.
bool is_class_name(std::string_view type) {
  if (type.starts_with("Errno::")) return true;
  type.remove_prefix(type.find_last_of(".:\\") + 1);
  return !type.empty() && type[0] >= 'A' && type[0] <= 'Z' &&
         std::ranges::any_of(type, [](char c) { return c >= 'a' && c <= 'z'; });
}

// shop.rb:7:in `charge': no stock (OutOfStock)
std::optional<ExceptionLine> ruby_exception(std::string_view line) {
  std::string_view rest = line;
  if (!line.ends_with(')') || !skip_through(rest, ":in ") || !skip_through(rest, "': ")) return std::nullopt;
  const size_t open = rest.rfind(" (");
  if (open == std::string_view::npos) return std::nullopt;
  const std::string_view type = leading_type(rest.substr(open + 2));
  if (!is_class_name(type)) return std::nullopt;
  return ExceptionLine{line, type, rest.substr(0, open), true};
}

bool is_frame_below_exception(std::string_view line) {
  return trimmed(line).starts_with("at ") || line.starts_with("Stack trace:") || line == omission_line;
}

// "TYPE: MESSAGE", after what the runtime puts before it. `below` is the rest of the trace.
std::optional<ExceptionLine> typed_exception(std::string_view line, bool follows_frames,
                                             std::string_view below) {
  std::string_view rest = trimmed(line, " ");
  const bool is_cause = take_prefix(rest, "Caused by: ") || take_prefix(rest, "[cause]: ") ||
                        take_prefix(rest, "cause: ") || take_prefix(rest, "---> ") || take_prefix(rest, "| ");
  if (!is_cause && line.starts_with(' ')) return std::nullopt;
  const bool is_announced =
      is_cause || take_prefix(rest, "Next ") || take_prefix(rest, "Unhandled exception. ") ||
      (take_prefix(rest, "Exception in thread \"") && skip_through(rest, "\" ")) ||
      skip_through(rest, "PHP Fatal error:  Uncaught ") || take_prefix(rest, "Fatal error: Uncaught ");
  const std::string_view type = leading_type(rest);
  if (type.empty()) return std::nullopt;
  rest.remove_prefix(type.size());
  // PHP appends " in /app/shop.php:7".
  if (const size_t in = rest.rfind(" in /");
      in != std::string_view::npos && rest.find(".php:", in) < rest.size())
    rest = rest.substr(0, in);
  // Node and .NET may put a code before the colon.
  const bool has_message = take_prefix(rest, ": ") || (rest.starts_with(" [") && skip_through(rest, "]: ")) ||
                           (rest.starts_with(" (0x") && skip_through(rest, "): "));
  if (!has_message && !rest.empty() && rest != ":") return std::nullopt;
  const bool is_qualified = type.find_first_of(".:\\") != std::string_view::npos;
  const bool is_exception =
      is_class_name(type)
          ? is_announced || follows_frames || type.ends_with("Error") || type.ends_with("Exception") ||
                (is_qualified && has_message) || is_frame_below_exception(take_line(below))
          : has_message &&
                (type == "panic" || (follows_frames && is_qualified) ||             // socket.gaierror
                 (type == "error" && is_frame_below_exception(take_line(below))));  // node-postgres
  if (!is_exception) return std::nullopt;
  return ExceptionLine{line, type, has_message ? trimmed(rest) : std::string_view(), is_cause};
}

// At most so many bytes of the end, from the start of a character.
std::string_view last_bytes(std::string_view text, size_t bytes_max) {
  text.remove_prefix(text.size() - std::min(text.size(), bytes_max));
  for (int i = 0; i < 3 && !text.empty() && (static_cast<uint8_t>(text[0]) & 0xC0) == 0x80; ++i)
    text.remove_prefix(1);
  return text;
}

// `parts` are views into `whole`, and may overlap.
std::string joined_with_omissions(std::string_view whole, std::vector<std::string_view> parts) {
  std::ranges::sort(parts, {}, [](std::string_view part) { return part.data(); });
  std::string out;
  size_t done = 0;
  for (const std::string_view part : parts) {
    const auto begin = static_cast<size_t>(part.data() - whole.data());
    const size_t end = begin + part.size();
    if (begin > done + omitted_lines.size()) {
      out += whole.find('\n', done) < begin ? omitted_lines : omitted_words;
      done = begin;
    }
    if (end > done) out += whole.substr(done, end - done);
    done = std::max(done, end);
  }
  return out;
}

}  // namespace

std::string_view without_preamble(std::string_view reason) {
  constexpr std::pair<std::string_view, std::string_view> around_number[] = {
      {"exhausted ", " attempts: "}, {"exhausted ", " attempt: "}, {"expired", ": "}, {"exit code ", ": "}};
  for (const auto& [before, after] : around_number) {
    std::string_view rest = reason;
    if (!take_prefix(rest, before)) continue;
    rest.remove_prefix(std::min(rest.find_first_not_of("0123456789"), rest.size()));
    if (take_prefix(rest, after) && !trimmed(rest).empty()) reason = rest;
  }
  return reason;
}

std::vector<ExceptionLine> exceptions_in(std::string_view reason) {
  std::vector<ExceptionLine> found;
  bool follows_frames = false;  // Python's
  for (std::string_view rest = without_preamble(reason); !rest.empty();) {
    std::string_view line = take_line(rest);
    if (line.ends_with('\r')) line.remove_suffix(1);
    if (line.empty() || line[0] == '\t') continue;
    auto exception = typed_exception(line, follows_frames, rest);
    if (!exception && line[0] != ' ') exception = ruby_exception(line);
    follows_frames =
        line[0] == ' ' && (follows_frames || line.starts_with("  File \"") || line == omission_line);
    if (!exception) continue;
    if (found.size() == 2) found.pop_back();
    found.push_back(*exception);
  }
  return found;
}

std::string shortened_reason(std::string_view reason, size_t bytes_max) {
  constexpr size_t ends_bytes_min = 240, line_end_bytes = 64;
  // One long word is no trace.
  if (reason.size() <= bytes_max || bytes_max <= omitted_lines.size() ||
      reason.find_first_of(white_space) == std::string_view::npos)
    return std::string(cut_text(reason, bytes_max));
  std::vector<std::string_view> parts;
  const auto exceptions = exceptions_in(bytes_max >= 2 * ends_bytes_min ? reason : std::string_view());
  for (const ExceptionLine& exception : exceptions) {
    const size_t share = (bytes_max - ends_bytes_min) / exceptions.size();
    const bool fits = exception.line.size() <= share + omitted_lines.size();
    parts.push_back(fits ? exception.line : cut_text(exception.line, share - line_end_bytes));
    if (!fits) parts.push_back(last_bytes(exception.line, line_end_bytes));  // Ruby has the type there
  }
  size_t left = bytes_max - omitted_lines.size();
  for (const std::string_view part : parts) left -= part.size() + omitted_lines.size();
  // A part of a line could pass for an exception, so the ends have whole lines where they can.
  std::string_view head = cut_text(reason, left / 2);
  head = head.substr(0, head.rfind('\n'));
  std::string_view tail = last_bytes(reason, left - head.size());
  if (const size_t newline = tail.find('\n'); newline < tail.find_last_not_of(white_space))
    tail.remove_prefix(newline + 1);
  parts.push_back(head);
  parts.push_back(tail);
  return joined_with_omissions(reason, std::move(parts));
}

}  // namespace bellhop::proto

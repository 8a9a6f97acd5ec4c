#include "config/problems.h"

#include <algorithm>

#include "config/spelling.h"
#include "config/url_password.h"
#include "proto/age_key.h"
#include "proto/text.h"
#include "proto/utf8.h"

namespace bellhop::config {

namespace {

constexpr size_t quoted_bytes_max = 80;
constexpr size_t kept_max = 1000;
constexpr size_t shown_max = 100;
constexpr size_t listed_max = 30;

void append_printable(std::string& out, char c, bool is_ascii) {
  const auto byte = static_cast<unsigned char>(c);
  out += is_ascii && byte >= 0x20 && byte != 0x7f ? std::string(1, c) : "\\x" + hex_of_byte(c);
}

constexpr size_t identity_digits = 58;  // after the prefix

size_t end_of_word(std::string_view text, size_t at) {
  while (at < text.size() && is_alphanumeric(text[at])) ++at;
  return at;
}

// Whether these are the digits of a secret key, in either case.
bool are_identity_digits(std::string_view digits) {
  std::string key(proto::age_identity_prefix);
  for (const char c : digits) key += upper_letter(c);
  return proto::parse_age_identity(key).ok();
}

// The edit distance with a swap of neighbours as one edit (optimal string alignment).
size_t distance(std::string_view a, std::string_view b) {
  std::vector<size_t> before_last(b.size() + 1), last(b.size() + 1), row(b.size() + 1);
  for (size_t j = 0; j <= b.size(); ++j) last[j] = j;
  for (size_t i = 1; i <= a.size(); ++i) {
    row[0] = i;
    for (size_t j = 1; j <= b.size(); ++j) {
      const size_t change = a[i - 1] == b[j - 1] ? 0 : 1;
      row[j] = std::min({last[j] + 1, row[j - 1] + 1, last[j - 1] + change});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
        row[j] = std::min(row[j], before_last[j - 2] + 1);
    }
    std::swap(before_last, last);
    std::swap(last, row);
  }
  return last[b.size()];
}

}  // namespace

bool Problems::has_errors_of(const Problems& other) const {
  return std::ranges::equal(errors_.found, other.errors_.found, [](const Problem& a, const Problem& b) {
    return a.key == b.key && a.text == b.text;
  });
}

size_t Problems::add_file(const std::string& path, const Problems& found) {
  included_.push_back(path);
  const size_t file = included_.size();
  for (const auto& [place, key, text] : found.errors_.found) add({place.line, place.column, file}, key, text);
  return file;
}

std::string Problems::shown(Place place, const std::string& main_file) const {
  return (place.file == 0 ? main_file : included_[place.file - 1]) + ":" + std::to_string(place.line) + ":" +
         std::to_string(place.column);
}

// A value that is read twice is reported once.
void Problems::List::add(Problem problem) {
  problem.key = without_identities(problem.key);
  problem.text = without_identities(problem.text);
  const auto is_same = [&problem](const Problem& each) {
    return each.place.file == problem.place.file && each.place.line == problem.place.line &&
           each.place.column == problem.place.column && each.key == problem.key && each.text == problem.text;
  };
  if (found.size() < kept_max && std::ranges::any_of(found, is_same)) return;
  if (found.size() < kept_max)
    found.push_back(std::move(problem));
  else
    ++dropped;
}

// The further lines of a text become entries of their own, because logs and reports take one line at a time.
std::vector<std::string> Problems::List::lines(const Problems& all, const std::string& file,
                                               const char* what) const {
  std::vector<Problem> sorted = found;
  std::stable_sort(sorted.begin(), sorted.end(),
                   [](const Problem& a, const Problem& b) { return a.place < b.place; });
  std::vector<std::string> out;
  size_t shown_count = 0;
  for (const Problem& problem : sorted) {
    if (shown_count++ == shown_max) {
      out.push_back(file + ": " + std::to_string(sorted.size() + dropped - shown_max) + " more " + what +
                    " are not shown");
      break;
    }
    std::string_view text = problem.text;
    out.push_back(all.shown(problem.place, file) + ": " + problem.key + ": " + std::string(take_line(text)));
    while (!text.empty()) out.emplace_back(take_line(text));
  }
  return out;
}

std::string Quoted::operator()(std::string_view text) const {
  const std::string shown = without_identities(without_password(text));
  text = shown;
  std::string out = "'";
  while (!text.empty()) {
    const size_t length = proto::utf8_length(text);
    if (out.size() + length > quoted_bytes_max + 1) return out + "...'";
    const bool is_c1_control = length == 2 && text[0] == '\xc2' && static_cast<unsigned char>(text[1]) < 0xa0;
    if (is_c1_control)
      append_printable(out, text[1], false);
    else if (length > 1)
      out += text.substr(0, length);
    else
      append_printable(out, text.front(), length == 1);
    text.remove_prefix(std::max<size_t>(length, 1));
  }
  return out + "'";
}

// A key with one wrong character still has either its prefix or its checksum.
std::string without_identities(std::string_view text) {
  constexpr std::string_view prefix = proto::age_identity_prefix;
  std::string out;
  size_t copied = 0;
  for (size_t at = 0; at < text.size();) {
    const bool has_prefix = text.substr(at).starts_with(prefix);
    size_t begin = has_prefix ? at + prefix.size() : at, end = end_of_word(text, begin);
    if (has_prefix) {
      // The wrong character may be one that ends a word.
      if (end < text.size() && end - begin < identity_digits - 1 && end_of_word(text, end + 1) > end + 1)
        end = end_of_word(text, end + 1);
    } else {
      const bool is_key = end - begin >= identity_digits &&
                          are_identity_digits(text.substr(end - identity_digits, identity_digits));
      begin = is_key ? end - identity_digits : end;
    }
    if (begin != end) {
      out.append(text, copied, begin - copied).append("...");
      copied = end;
    }
    // The prefix may begin within a word, as in key=xAGE-SECRET-KEY-1.
    at = begin != end ? end : std::max(end - std::min(end, prefix.find('-')), at + 1);
  }
  return out.append(text, copied);
}

std::string shown_key(std::string_view key) {
  if (key == "<<") return "<<";
  std::string out;
  for (const char c : key) {
    if (!is_alphanumeric(c) && c != '_' && c != '-' && c != '.' && c != '/') return out + "...";
    if (out.size() == quoted_bytes_max) return out + "...";
    out += c;
  }
  return out;
}

std::string listed(const std::vector<std::string>& names) {
  std::string out;
  for (size_t i = 0; i < std::min(names.size(), listed_max); ++i) out += (i == 0 ? "" : ", ") + names[i];
  return names.size() > listed_max ? out + " and " + std::to_string(names.size() - listed_max) + " more"
                                   : out;
}

std::string nearest(std::string_view word, const std::vector<std::string>& candidates) {
  if (word.size() > quoted_bytes_max) return "";
  std::string best;
  // A third of the word may be wrong, else a suggestion only misleads.
  size_t best_distance = std::max<size_t>(1, word.size() / 3) + 1;
  for (const std::string& candidate : candidates) {
    const size_t edits = distance(lower_case(word), lower_case(candidate));
    if (edits < best_distance) {
      best_distance = edits;
      best = candidate;
    }
  }
  return best;
}

}  // namespace bellhop::config

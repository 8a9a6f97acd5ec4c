#include "config/login_flaws.h"

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "proto/text.h"

namespace bellhop::config {

namespace {

bool is_in_quotes(std::string_view text) {
  constexpr std::array<std::pair<std::string_view, std::string_view>, 4> pairs{
      {{"\"", "\""}, {"'", "'"}, {"\u201c", "\u201d"}, {"\u2018", "\u2019"}}};
  return text.size() > 1 && std::ranges::any_of(pairs, [text](const auto& quotes) {
           return text.starts_with(quotes.first) && text.ends_with(quotes.second);
         });
}

// Each continues "the password".
std::vector<std::string> flaws_of_credential(std::string_view text) {
  constexpr std::string_view line_breaks = "\r\n";
  std::vector<std::string> flaws;
  if (take_prefix(text, "\xef\xbb\xbf")) flaws.emplace_back("begins with a byte order mark (BOM)");
  if (text.ends_with('\n') || text.ends_with('\r'))
    flaws.emplace_back("ends in a line break");
  else if (text.find_first_of(line_breaks) != std::string_view::npos)
    flaws.emplace_back("contains a line break");
  text = trimmed(text, line_breaks);
  if (trimmed(text) != text) flaws.emplace_back("begins or ends with a space or tab");
  if (is_in_quotes(trimmed(text))) flaws.emplace_back("is enclosed in quotes");
  return flaws;
}

}  // namespace

std::string login_flaws(std::string_view user, std::string_view password) {
  std::vector<std::string> parts;
  for (const auto& [name, text] : {std::pair("the user name ", user), std::pair("the password ", password)}) {
    if (const auto flaws = flaws_of_credential(text); !flaws.empty())
      parts.push_back(name + joined(flaws, " and "));
  }
  return joined(parts, ", and ");
}

std::string refused_login_hint(const Broker& broker, const BrokerUrl& url) {
  const std::string flaws = login_flaws(broker.username_for(url), broker.password_for(url));
  return flaws.empty() ? "" : " (" + flaws + ", and bellhop sends the login unchanged)";
}

}  // namespace bellhop::config

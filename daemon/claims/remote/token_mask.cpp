#include "daemon/claims/remote/token_mask.h"

#include <algorithm>
#include <array>
#include <string_view>
#include <vector>

#include "proto/percent.h"
#include "proto/text.h"

namespace bellhop {

namespace {

constexpr std::string_view token_mask = "***";
// Ordinary text could match a shorter beginning of a secret by chance.
constexpr size_t secret_start_bytes = 12;
constexpr std::array<std::string_view, 3> secret_header_names = {"authorization", "x-aws-ec2-metadata-token",
                                                                 "x-identity-header"};
constexpr std::array<std::string_view, 5> secret_form_names = {
    "assertion", "client_assertion", "client_secret", "refresh_token", "WebIdentityToken"};
constexpr std::array<std::string_view, 4> token_starts = {"eyJ", "ya29.", "IQoJ", "FwoG"};

std::string form_text_of(const RemoteRequest& request) {
  if (request.body == nullptr) return {};
  Buffer form(static_cast<size_t>(request.body->size_bytes()));
  for (size_t at = 0; at < form.size();) {
    const auto count = request.body->read(at, form.data() + at, form.size() - at);
    if (!count) break;
    at += count.value();
  }
  return std::string(as_text(form));
}

std::vector<std::string> secrets_sent_in(const RemoteRequest& request) {
  std::vector<std::string> secrets;
  for (std::string_view header : request.headers) {
    if (!is_among(take_part(header, ':'), secret_header_names)) continue;
    header = trimmed(header);
    secrets.emplace_back(header);
    if (take_prefix(header, "Bearer ") || take_prefix(header, "Basic ")) secrets.emplace_back(header);
  }
  const std::string form = form_text_of(request);
  for (std::string_view rest = form; !rest.empty();) {
    std::string_view field = take_part(rest, '&');
    if (!is_among(take_part(field, '='), secret_form_names)) continue;
    secrets.emplace_back(field);
    if (const auto decoded = proto::percent_decoded(field)) secrets.push_back(decoded.value());
  }
  std::erase(secrets, "");
  return secrets;
}

bool is_token_character(char c) {
  return proto::is_unreserved(c) || c == '+' || c == '/' || c == '=' || c == '%';
}

// The text may be JSON or XML that is parsed later, so a word also ends where its string or element does.
// JSON's escapes \/ and \u002B are part of a word.
bool is_end_of_word(std::string_view rest) {
  if (rest.empty() || is_control_character(rest.front())) return true;
  if (rest.starts_with("\\/") || rest.starts_with("\\u")) return false;
  return is_among(rest.front(), std::string_view(" \"'<\\"));
}

// The length of the shortened secret with which `text` begins. It reaches as far as the text agrees with a
// secret, which may contain spaces, and then to the end of the word, because "abc...xyz" shows the end too.
size_t shortened_secret_bytes(std::string_view text, const std::vector<std::string>& secrets) {
  size_t end = 0;
  for (const std::string& secret : secrets)
    end = std::max(end, static_cast<size_t>(std::ranges::mismatch(text, secret).in1 - text.begin()));
  while (!is_end_of_word(text.substr(end))) ++end;
  return end;
}

}  // namespace

std::string without_tokens(std::string text, const RemoteRequest& request) {
  const std::vector<std::string> secrets = secrets_sent_in(request);
  for (const std::string& secret : secrets) {
    for (size_t at = 0; (at = text.find(secret, at)) != std::string::npos; at += token_mask.size())
      text.replace(at, secret.size(), token_mask);
  }
  for (const std::string& secret : secrets) {
    const std::string start = secret.substr(0, secret_start_bytes);
    if (start == secret) continue;
    for (size_t at = 0; (at = text.find(start, at)) != std::string::npos; at += token_mask.size())
      text.replace(at, shortened_secret_bytes(std::string_view(text).substr(at), secrets), token_mask);
  }
  return text;
}

std::string without_token_words(std::string text) {
  constexpr size_t token_bytes_min = 12;
  for (const std::string_view start : token_starts) {
    for (size_t at = 0; (at = text.find(start, at)) != std::string::npos; at += token_mask.size()) {
      size_t end = at;
      while (end < text.size() && is_token_character(text[end])) ++end;
      if (end - at >= token_bytes_min) text.replace(at, end - at, token_mask);
    }
  }
  return text;
}

}  // namespace bellhop

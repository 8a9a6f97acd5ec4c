#include "daemon/claims/remote/json_answer.h"

#include <fmt/format.h>

#include "proto/json_members.h"
#include "proto/text.h"

namespace bellhop {

namespace {

// The agent of EKS Pod Identity begins its text with "[request id]". A JSON array, even one that was cut, has
// a string, an object or an array before its first ], or nothing after it.
bool begins_with_tag(std::string_view text) {
  if (!take_prefix(text, "[")) return false;
  const size_t end = text.find_first_of("]\"{[");
  return end != std::string_view::npos && text[end] == ']' && end + 1 < text.size();
}

}  // namespace

JsonTexts json_texts(std::string_view json) {
  constexpr int depth_max = 8;
  JsonTexts out;
  if (!proto::is_json(json, depth_max)) return out;
  json = trimmed(json);
  if (!proto::is_json_object(json)) return out;
  for (const proto::JsonMember& member : proto::json_members(json)) {
    const std::string name = lower_case(proto::json_text(member.key).value_or(""));
    if (auto text = proto::json_text(member.value)) out[name] = std::move(*text);
  }
  return out;
}

std::string json_error(const JsonTexts& texts) {
  std::string out;
  for (const char* name : {"code", "message", "error", "error_description"}) {
    const auto at = texts.find(name);
    if (at != texts.end() && !at->second.empty()) out += (out.empty() ? "" : ": ") + at->second;
  }
  return shown(out);
}

std::string plain_reason(const RemoteAnswer& answer) {
  const std::string_view text = trimmed(answer.body);
  if (answer.status < 400 || (text.find_first_of("<{[") == 0 && !begins_with_tag(text))) return {};
  return shown(std::string(text));
}

std::string json_words(const RemoteAnswer& answer) {
  if (answer.code != CURLE_OK && answer.status < 300) return words_of(answer);
  std::string why = json_error(json_texts(answer.body));
  if (why.empty()) why = plain_reason(answer);
  return fmt::format("{}{}{}", answer.status, why.empty() ? "" : " ", why);
}

}  // namespace bellhop

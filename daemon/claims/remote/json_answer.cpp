#include "daemon/claims/remote/json_answer.h"

#include <fmt/format.h>

#include "proto/json_members.h"
#include "proto/text.h"

namespace bellhop {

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

std::string json_words(const RemoteAnswer& answer) {
  if (answer.code != CURLE_OK && answer.status < 300) return words_of(answer);
  const std::string why = json_error(json_texts(answer.body));
  return fmt::format("{}{}{}", answer.status, why.empty() ? "" : " ", why);
}

}  // namespace bellhop

#include "daemon/cli/inspect/selector.h"

#include <fmt/format.h>

#include <algorithm>

#include "config/units.h"
#include "daemon/base/epoch.h"
#include "daemon/base/shell_word.h"
#include "daemon/pipeline/claim_headers.h"
#include "daemon/pipeline/park.h"
#include "daemon/runs/reason_groups.h"
#include "proto/claim_frame.h"
#include "proto/routing_slip.h"

namespace bellhop {

namespace {

// Reasons often have apostrophes, which read better between double quotes if a shell expands nothing there.
std::string readable_word(const std::string& text) {
  const bool fits_double_quotes = text.contains('\'') && text.find_first_of("\"$`\\!") == std::string::npos;
  return fits_double_quotes ? '"' + text + '"' : shell_word(text);
}

bool is_group_id(std::string_view id) {
  return id.size() == group_id_digits && id.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

// Up to 0.14.0, a parked message has no cause. But its reason goes on with the claim's key, which no worker
// is shown. The payload may have been copied to failed_store since.
bool had_unavailable_store(const MessageView& message) {
  if (is_parked_by_store_outage(message.fields())) return true;
  if (!message.claim()) return false;
  std::vector<std::string> keys = originals_of(message.fields(), message.claim()->key);
  keys.push_back(message.claim()->key);
  const std::string_view reason = header_text(message.fields(), error_header);
  const auto is_about = [reason](const std::string& name) {
    return reason.starts_with(fmt::format("{}: claim {}: ", store_outage_cause, name));
  };
  return std::ranges::any_of(keys, is_about) || std::ranges::any_of(keys, is_about, proto::object_name);
}

}  // namespace

std::string SelectorOptions::words() const {
  std::string out;
  const auto add = [&out](const char* name, const std::optional<std::string>& text) {
    if (text) out += fmt::format("{}{} {}", out.empty() ? "" : " ", name, readable_word(*text));
  };
  add("--reason", reason);
  add("--group", group);
  add("--id", id);
  add("--older-than", older_than);
  add("--match", match);
  if (store_unavailable) out += out.empty() ? "--store-unavailable" : " --store-unavailable";
  return out;
}

Result<Selector> Selector::of(const SelectorOptions& options) {
  Selector out;
  out.options_ = options;
  out.now_ms_ = epoch_ms();
  // Most likely a script's variable that is not set.
  if (options.reason == "" || options.id == "")
    return Error{"--reason and --id need a text that is not empty"};
  if (options.group && !is_group_id(*options.group))
    return Error{
        fmt::format("--group: '{}' is not a group's id, as `peek --summary` prints it", *options.group)};
  if (options.older_than) {
    const auto age_ms = config::parse_time_ms(*options.older_than, config::TimeScale::days);
    if (!age_ms) return Error{fmt::format("--older-than: '{}' {}", *options.older_than, age_ms.error())};
    out.age_ms_min_ = age_ms.value();
  }
  if (options.match) {
    const auto match = parse_match(*options.match);
    if (!match) return Error{fmt::format("--match: '{}' {}", *options.match, match.error())};
    out.match_ = match.value();
  }
  return out;
}

bool Selector::takes(const MessageView& message) const {
  if (match_ && !match_->matches(message.fields())) return false;
  if (options_.store_unavailable && !had_unavailable_store(message)) return false;
  if (options_.id && options_.id != message.header().text(proto::message_id) &&
      options_.id != message.header().text(proto::correlation_id) &&
      options_.id != message.text_of(proto::slip_id_header))
    return false;
  if (options_.reason && !message.searched_reason().contains(*options_.reason)) return false;
  if (options_.group && group_id_of(group_title_of(message.reason())) != *options_.group) return false;
  if (!options_.older_than) return true;
  const int64_t time_ms = message.time_ms(now_ms_);
  return time_ms != 0 && time_ms <= now_ms_ && static_cast<uint64_t>(now_ms_ - time_ms) >= age_ms_min_;
}

}  // namespace bellhop

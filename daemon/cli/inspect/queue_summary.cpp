#include "daemon/cli/inspect/queue_summary.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "daemon/base/size_text.h"
#include "daemon/base/text_table.h"
#include "daemon/cli/inspect/field_json.h"
#include "daemon/cli/inspect/words.h"
#include "proto/text.h"

namespace bellhop {

namespace {

constexpr size_t summary_groups_max = 5000, groups_by_reason_max = 20;
constexpr size_t reasons_bytes_max = size_t{16} << 20, reason_overhead_bytes = 100;
constexpr size_t reason_head_bytes = 20, reason_tail_bytes = 55;

// A stack trace has its point at the end.
std::string shortened(std::string_view reason) {
  reason = trimmed(reason);
  if (reason.size() <= reason_head_bytes + reason_tail_bytes + 5) return printable(reason);
  return printable(reason.substr(0, reason_head_bytes)) + " ... " +
         printable(reason.substr(reason.size() - reason_tail_bytes));
}

// The last line, after the last mask and its colon: of "exhausted # attempts: no stock" it is "no stock".
// Empty: there is none that can be typed.
std::string_view literal_end(std::string_view masked) {
  masked = trimmed(masked);
  masked.remove_prefix(masked.rfind('\n') + 1);
  if (const size_t mask = masked.rfind('#'); mask != std::string_view::npos) {
    const size_t colon = masked.find(": ", mask);
    masked = colon == std::string_view::npos ? "" : masked.substr(colon + 2);
  }
  const bool can_be_typed =
      masked.size() <= reason_tail_bytes && !masked.starts_with('-') && printable(masked) == masked;
  return can_be_typed ? masked : "";
}

std::string ages_text(const GroupTotals& totals, int64_t now_ms) {
  if (totals.newest_ms == 0) return "age unknown";
  const std::string oldest = time_in_words((now_ms - totals.oldest_ms) / 1000),
                    newest = time_in_words((now_ms - totals.newest_ms) / 1000);
  return (oldest == newest ? oldest : oldest + " to " + newest) + " ago";
}

}  // namespace

void QueueSummary::add(const MessageView& message) {
  const std::string reason = message.reason();
  if (reasons_bytes_ <= reasons_bytes_max && reasons_[reason]++ == 0)
    reasons_bytes_ += reason.size() + reason_overhead_bytes;
  const std::string masked = masked_reason(reason), id = group_id_of(masked);
  if (!groups_.contains(id)) {
    if (groups_.size() == summary_groups_max) {
      ++ungrouped_;
      return;
    }
    groups_[id] = {id, masked, {}, {}};
  }
  const int64_t time_ms = message.time_ms(now_ms_);
  groups_[id].totals.add({1, message.payload_bytes(), time_ms, time_ms});
}

// --reason reads better, but serves only if no message of another group has that text.
std::string QueueSummary::selector_of(const Group& group, bool tries_reason) const {
  SelectorOptions selector = given_;
  const std::string_view text = literal_end(group.reason);
  uint64_t count = 0;
  if (tries_reason && !text.empty() && !given_.reason && reasons_bytes_ <= reasons_bytes_max) {
    for (const auto& [reason, times] : reasons_) count += reason.find(text) == std::string::npos ? 0 : times;
  }
  if (count == group.totals.count)
    selector.reason = text;
  else
    selector.group = group.id;
  return selector.words();
}

std::vector<QueueSummary::Group> QueueSummary::sorted_groups() const {
  std::vector<Group> sorted;
  sorted.reserve(groups_.size());
  for (const auto& [id, group] : groups_) sorted.push_back(group);
  std::ranges::stable_sort(sorted, std::ranges::greater{},
                           [](const Group& group) { return group.totals.count; });
  for (size_t i = 0; i < sorted.size(); ++i)
    sorted[i].selector = selector_of(sorted[i], i < groups_by_reason_max);
  return sorted;
}

std::string QueueSummary::text() const {
  std::vector<TableRow> rows;
  for (const Group& group : sorted_groups()) {
    std::string count = counted(group.totals.count, "");
    count.resize(count.find(' '));
    rows.push_back({fmt::format("{:>{}}", count, rows.empty() ? count.size() : rows.front().front().size()),
                    shortened(group.reason), ages_text(group.totals, now_ms_),
                    size_text(group.totals.payload_bytes), printable_line(group.selector)});
  }
  std::string out = rows.empty() ? "" : "\n" + text_table(rows, Columns::Align::left);
  if (ungrouped_ != 0) out += "\nand " + counted(ungrouped_, "message") + " in further groups\n";
  return out;
}

void QueueSummary::add_to(nlohmann::ordered_json& json) const {
  using Json = nlohmann::ordered_json;
  const auto known = [](int64_t time_ms) { return time_ms == 0 ? Json() : Json(time_ms); };
  json["ungrouped"] = ungrouped_;
  Json& groups = json["groups"] = Json::array();
  for (const Group& group : sorted_groups()) {
    groups.push_back({{"group", group.id},
                      {"reason", json_text(group.reason)},
                      {"count", group.totals.count},
                      {"oldest_ms", known(group.totals.oldest_ms)},
                      {"newest_ms", known(group.totals.newest_ms)},
                      {"payload_bytes", group.totals.payload_bytes},
                      {"selector", json_text(group.selector)}});
  }
}

}  // namespace bellhop

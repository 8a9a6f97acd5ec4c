#include "config/load_habits.h"

#include "config/names.h"
#include "config/spelling.h"

namespace bellhop::config {

namespace {

void read_retry_exchanges(const Value& value, Habits& out) {
  Section section(value);
  const auto exchanges = section.find("exchanges");
  section.finish();
  if (!exchanges)
    return section.missing("exchanges", "is missing, allowed: a list of exchanges, as in [delays]");
  const auto items = exchanges->sequence("exchanges");
  if (!items) return;
  if (items->empty()) exchanges->error("is empty, allowed: one or more exchanges");
  for (const Value& item : *items) {
    if (auto name = item.text();
        name && (name->empty() || check_name(item, *name)) && check_exchange(item, *name))
      out.retry_exchanges.push_back(std::move(*name));
  }
}

void read_own_retries(const Value& value, Habits& out) {
  if (value.is_mapping()) return read_retry_exchanges(value, out);
  const std::string allowed = "dead_letter, or { exchanges: [NAME] }";
  const auto text = value.text_of(allowed);
  out.retries_by_dead_letter = text && is_word(*text, "dead_letter");
  if (text && !out.retries_by_dead_letter)
    value.error_with_value("is not a known habit, allowed: " + allowed);
}

void read_error_reply(const Value& value, Advance advance, ErrorReply& out) {
  using Kind = ErrorReply::Kind;
  Section section(value);
  if (!section.ok()) return;
  size_t count = 0;
  for (const auto& [key, kind] :
       {std::pair{"json", Kind::json}, {"header", Kind::header}, {"type", Kind::type}}) {
    const auto found = section.find(key);
    if (!found) continue;
    count++;
    if (auto name = found->text(); name && check_name(*found, *name)) out = {kind, std::move(*name)};
  }
  section.finish();
  if (count != 1)
    value.error("has " + std::to_string(count) + " of json, header and type, allowed: exactly one");
  if (advance != Advance::reply)
    value.error("has no reply to look at, allowed: on a step with advance: reply");
}

}  // namespace

Habits read_habits(Section& step, Advance advance) {
  Habits habits;
  if (const auto value = step.find("own_retries")) read_own_retries(*value, habits);
  if (const auto value = step.find("routing_key")) {
    habits.routing_key = value->text();
    if (!habits.routing_key.value_or("").empty()) check_name(*value, *habits.routing_key);
  }
  if (const auto value = step.find("error_reply")) read_error_reply(*value, advance, habits.error_reply);
  return habits;
}

}  // namespace bellhop::config

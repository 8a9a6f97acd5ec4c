#include "config/load_habits.h"

#include "config/names.h"
#include "config/spelling.h"
#include "config/topic.h"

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

std::string read_id_member(const Value& value) {
  Section section(value);
  if (!section.ok()) return {};
  const auto json = section.find("json");
  section.finish();
  if (!json) section.missing("json", "is missing, allowed: the member of a JSON body that has the id");
  const auto name = json ? json->text() : std::nullopt;
  return name && check_name(*json, *name) ? *name : "";
}

FailsTo read_failure_destination(const Value& value) {
  FailsTo out;
  Section section(value);
  if (!section.ok()) return out;
  const auto exchange = section.find("exchange");
  if (!exchange) {
    section.missing("exchange", "is missing, allowed: an exchange, or \"\" for the default one");
  } else if (auto name = exchange->text(); name && check_exchange(*exchange, *name)) {
    if (name->find('*') < name->size() - 1)
      exchange->error_with_value("has a * inside, allowed: one at its end");
    out.exchange = std::move(*name);
  }
  if (const auto key = section.find("routing_key")) {
    out.routing_key = key->text();
    if (out.routing_key && check_short_string(*key, *out.routing_key))
      warn_of_wildcard(*key, *out.routing_key);
    out.routing_key_words = topic_words(out.routing_key.value_or(""));
  }
  if (const auto id = section.find("id")) out.id_member = read_id_member(*id);
  section.finish();
  return out;
}

void read_fails_to(const Value& value, Habits& out) {
  const auto items = value.sequence("destinations, as in [{ exchange: errors }]");
  if (!items) return;
  if (items->empty()) value.error("is empty, allowed: one or more destinations");
  for (const Value& item : *items) out.fails_to.push_back(read_failure_destination(item));
}

void read_own_retries(const Value& value, Habits& out) {
  if (value.is_mapping()) return read_retry_exchanges(value, out);
  const std::string allowed = "dead_letter, or { exchanges: [NAME] }";
  const auto text = value.text_of(allowed);
  out.retries_by_dead_letter = text && is_word(*text, "dead_letter");
  if (text && !out.retries_by_dead_letter)
    value.error_with_value("is not a known habit, allowed: " + allowed);
}

}  // namespace

void read_reply_form(const Value& value, ErrorReply& out) {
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
}

Habits read_habits(Section& step, Advance advance) {
  Habits habits;
  if (const auto value = step.find("fails_to")) read_fails_to(*value, habits);
  if (const auto value = step.find("own_retries")) read_own_retries(*value, habits);
  if (const auto value = step.find("routing_key")) {
    habits.routing_key = value->text();
    if (!habits.routing_key.value_or("").empty()) check_name(*value, *habits.routing_key);
  }
  if (const auto value = step.find("error_reply")) {
    read_reply_form(*value, habits.error_reply);
    if (value->is_mapping() && advance != Advance::reply)
      value->error("has no reply to look at, allowed: on a step with advance: reply");
  }
  return habits;
}

}  // namespace bellhop::config

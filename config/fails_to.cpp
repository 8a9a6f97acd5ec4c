#include "config/fails_to.h"

#include "config/topic.h"
#include "proto/json_members.h"

namespace bellhop::config {

const FailsTo* find_fails_to(const Habits& habits, std::string_view exchange, std::string_view routing_key) {
  for (const FailsTo& rule : habits.fails_to) {
    const std::string_view name = rule.exchange;
    if ((name.ends_with('*') ? exchange.starts_with(name.substr(0, name.size() - 1)) : exchange == name) &&
        (!rule.routing_key || topic_matches(rule.routing_key_words, routing_key)))
      return &rule;
  }
  return nullptr;
}

std::string show_fails_to_entry(std::string_view exchange, std::string_view routing_key) {
  return "{ exchange: " + proto::json_quoted(exchange) +
         (routing_key.empty() ? "" : ", routing_key: " + proto::json_quoted(routing_key)) + " }";
}

}  // namespace bellhop::config

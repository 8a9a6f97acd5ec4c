#include "daemon/broker/inequivalence.h"

#include <algorithm>

#include "config/problems.h"
#include "config/queue_names.h"
#include "daemon/broker/policies.h"
#include "proto/json_members.h"
#include "proto/text.h"

namespace bellhop {
namespace {

constexpr const char* dead_letter_exchange = "x-dead-letter-exchange";
constexpr const char* dead_letter_key = "x-dead-letter-routing-key";
constexpr const char* queue_type_key = "x-queue-type";
constexpr const char* delivery_limit = "x-delivery-limit";
constexpr size_t differences_max = 24;  // more than a queue has arguments; each question costs a channel

bool is_dead_letter(const Difference& difference) {
  return difference.what == dead_letter_exchange || difference.what == dead_letter_key;
}

std::optional<ArgumentValue> value_of(const Difference& difference) {
  if (difference.type.empty() || difference.type == "longstr") return ArgumentValue{difference.current};
  // RabbitMQ compares integers by value, and some clients send the narrowest type that fits.
  if (difference.type == "signedint" || difference.type.ends_with("short") ||
      difference.type.ends_with("byte"))
    return whole_number<int32_t>(difference.current);
  if (difference.type == "long" || difference.type == "unsignedint")
    return whole_number<int64_t>(difference.current);
  if (difference.type == "bool") return ArgumentValue{difference.current == "true"};
  return {};
}

std::string shown(const ArgumentValue& value) {
  if (const auto* text = std::get_if<std::string>(&value)) return config::quoted(*text);
  if (const auto* number = std::get_if<int32_t>(&value)) return std::to_string(*number);
  if (const auto* number = std::get_if<int64_t>(&value)) return std::to_string(*number);
  return std::get<bool>(value) ? "true" : "false";
}

std::string wanted_value(const std::string& what, const Declaration& wanted) {
  if (what == "durable") return wanted.durable ? "true" : "false";
  if (what == "auto_delete") return wanted.auto_delete ? "true" : "false";
  if (what == "internal") return wanted.internal ? "true" : "false";
  if (what == "type") return config::quoted(wanted.type);
  const ArgumentValue* const value = wanted.argument(what);
  return value == nullptr ? "none" : shown(*value);
}

}  // namespace

const Difference* ArgumentProbe::on_refusal(std::string_view text) {
  auto difference = parse_difference(text);
  return difference ? &differences_.emplace_back(std::move(*difference)) : nullptr;
}

bool ArgumentProbe::advance() {
  return differences_.size() < differences_max && take_over(question_, differences_.back());
}

QueueType ArgumentProbe::queue_type() const {
  const auto found = std::ranges::find(differences_, queue_type_key, &Difference::what);
  if (found == differences_.end()) return QueueType::unknown;
  if (found->is_none || found->current == "classic") return QueueType::classic;
  if (found->current == "quorum") return QueueType::quorum;
  return found->current == "stream" ? QueueType::stream : QueueType::unknown;
}

bool take_over(Declaration& item, const Difference& difference) {
  if (!difference.is_known) return false;
  if (difference.what == "exclusive") return false;  // of another connection, and none of ours
  if (difference.what == "durable") {
    item.durable = difference.current == "true";
  } else if (difference.what == "auto_delete") {
    item.auto_delete = difference.current == "true";
  } else if (difference.what == "internal") {
    item.internal = difference.current == "true";
  } else if (difference.what == "type") {
    item.type = difference.current;
  } else {
    const ArgumentValue* const asked = item.argument(difference.what);
    const bool is_number =
        difference.type.empty() && asked != nullptr && std::holds_alternative<int64_t>(*asked);
    std::erase_if(item.arguments, [&](const auto& each) { return each.first == difference.what; });
    if (difference.is_none) return true;
    auto value = is_number ? std::optional<ArgumentValue>(whole_number<int64_t>(difference.current))
                           : value_of(difference);
    if (!value) return false;
    item.arguments.emplace_back(difference.what, std::move(*value));
  }
  return true;
}

std::string describe(const std::vector<Difference>& differences, const Declaration& wanted) {
  return joined(differences, ", ", [&wanted](const Difference& each) {
    const std::string value = each.is_known ? config::quoted(each.current) : "of another value";
    return (each.is_none ? "no " + each.what : each.what + " " + value) + " (bellhop declares " +
           wanted_value(each.what, wanted) + ")";
  });
}

namespace {

// Rejected messages may be dropped.
bool lacks_dead_lettering(const std::vector<Difference>& differences, const Declaration& wanted) {
  return wanted.argument(dead_letter_exchange) != nullptr &&
         std::any_of(differences.begin(), differences.end(), is_dead_letter);
}

// A queue for parked messages or dead letters that drops what is looked at too often.
bool is_kept_queue_with_limit(const std::vector<Difference>& differences, const Declaration& wanted) {
  if (!is_kept_queue(wanted)) return false;
  const auto type = std::ranges::find(differences, queue_type_key, &Difference::what);
  const auto limit = std::ranges::find(differences, delivery_limit, &Difference::what);
  const bool wants_quorum = wanted.argument(delivery_limit) != nullptr;
  return (type == differences.end() ? wants_quorum : type->current == "quorum") &&
         (limit == differences.end() ? !wants_quorum : limit->current != std::to_string(INT32_MAX));
}

// The queue is as `dead_letter: true` declares it, and the pipeline says false.
bool only_has_dead_lettering(const std::vector<Difference>& differences, const Declaration& wanted) {
  const auto theirs = dead_letter_arguments(wanted.name);
  return wanted.argument(dead_letter_exchange) == nullptr && differences.size() == theirs.size() &&
         std::all_of(differences.begin(), differences.end(), [&theirs](const Difference& each) {
           return each.is_known && std::any_of(theirs.begin(), theirs.end(), [&each](const auto& argument) {
                    return argument.first == each.what && argument.second == ArgumentValue{each.current};
                  });
         });
}

}  // namespace

std::string dead_letter_policy(const std::vector<Difference>& differences, const Declaration& wanted,
                               const std::string& vhost) {
  if (!lacks_dead_lettering(differences, wanted)) return "";
  std::string definition;
  for (const Difference& each : differences) {
    if (!is_dead_letter(each)) continue;
    if (!each.is_none) return "";
    const ArgumentValue* const value = wanted.argument(each.what);
    if (value == nullptr) return "";
    definition += (definition.empty() ? "{" : ",") + proto::json_quoted(each.what.substr(2)) + ":" +
                  proto::json_quoted(std::get<std::string>(*value));
  }
  return policy_command(
      vhost, {"dead-letter " + wanted.name, "^" + as_pattern(wanted.name) + "$", definition + "}"});
}

bool is_kept_queue(const Declaration& item) {
  return item == kept_queue_declaration(item.name, config::KeptQueues::classic) ||
         item == kept_queue_declaration(item.name, config::KeptQueues::quorum);
}

bool is_kept_queue_of_other_type(const std::vector<Difference>& differences, const Declaration& wanted) {
  return !differences.empty() && is_kept_queue(wanted) &&
         std::ranges::all_of(differences, [](const Difference& each) {
           return each.what == delivery_limit || (each.what == queue_type_key && each.current != "stream");
         });
}

std::string advice(const std::vector<Difference>& differences, const Declaration& wanted,
                   const std::string& vhost) {
  if (!differences.empty() &&
      (wanted.name.starts_with(config::wait_prefix) || wanted.name.starts_with(config::return_prefix)))
    return "; a retry through it may be lost or come early, so delete it when no message waits and let "
           "bellhop declare it";
  if (wanted.kind == Declaration::Kind::exchange) {
    for (const Difference& each : differences) {
      if (each.what == "type" && each.current != "topic")
        return "; through an exchange of this type a message may reach other steps than its own, so declare "
               "it again as a direct one";
    }
    return "";
  }
  if (differences.empty()) return "";
  if (is_kept_queue_with_limit(differences, wanted))
    return "; a quorum queue drops a message at its delivery limit (20 from RabbitMQ 4 on), so lift that by "
           "a policy with a priority above 1000, or delete the queue when it is empty and let bellhop "
           "declare it";
  if (only_has_dead_lettering(differences, wanted))
    return "; the pipeline's `dead_letter: true` declares it like this";
  if (!lacks_dead_lettering(differences, wanted)) return "";
  const std::string policy = dead_letter_policy(differences, wanted, vhost);
  if (policy.empty())
    return "; its own arguments say where a rejected message goes, and these win over any policy";
  return "; it drops a rejected message unless a policy says otherwise (with such a policy, the pipeline's "
         "`dead_letter: false` ends this warning); this command gives it one: " +
         policy;
}

}  // namespace bellhop

#include "daemon/broker/policies.h"

#include <optional>

#include "config/queue_names.h"

#include "daemon/base/shell_word.h"

namespace bellhop {

namespace {

constexpr int keeping_priority = 1000;
// A policy needs a key. Classic and quorum queues both know this one, and without a limit it does nothing.
// Exchanges ignore it.
constexpr const char* keeping_definition = R"({"overflow":"reject-publish"})";

// Always in quotes, unlike shell_word(): these commands are copied and then edited.
std::string shell_quoted(const std::string& text) {
  const std::string word = shell_word(text);
  return word.starts_with('\'') ? word : "'" + word + "'";
}

std::optional<Policy> dead_letter_strategy(const config::Pipeline& pipeline,
                                           const std::set<std::string>& other_queues) {
  if (!pipeline.declare || !pipeline.dead_letter) return std::nullopt;
  std::string steps;
  for (const auto* list : {&pipeline.steps, &pipeline.undo_steps}) {
    for (const std::string& step : *list) {
      if (!pipeline.existing_queues.contains(step) && !other_queues.contains(pipeline.queue_of(step)))
        steps += (steps.empty() ? "" : "|") + as_pattern(step);
    }
  }
  if (steps.empty()) return std::nullopt;
  return Policy{"bellhop-steps " + pipeline.name, "^" + as_pattern(pipeline.name) + "\\.(" + steps + ")$",
                R"({"dead-letter-strategy":"at-least-once","overflow":"reject-publish"})",
                keeping_priority - 1,
                "the broker loses its own dead letters from steps of '" + pipeline.name +
                    "' (as at a delivery limit) while the .dlq's node is down. This policy prevents "
                    "that. It replaces any other on these queues, so copy the keys that you still need"};
}

}  // namespace

std::string policy_command(const std::string& vhost, const Policy& policy) {
  return "rabbitmqctl set_policy -p " + shell_quoted(vhost) + " --apply-to " + policy.applies_to + " " +
         (policy.priority == 0 ? "" : "--priority " + std::to_string(policy.priority) + " ") +
         shell_quoted(policy.name) + " " + shell_quoted(policy.pattern) + " " +
         shell_quoted(policy.definition);
}

std::string as_pattern(const std::string& text) {
  std::string out;
  for (const char c : text) {
    if (std::string_view("\\^$.|?*+()[]{}").find(c) != std::string_view::npos) out += '\\';
    out += c;
  }
  return out;
}

std::vector<Policy> advised_policies(const config::Config& config,
                                     const std::set<std::string>& other_queues) {
  std::vector<Policy> all{{"bellhop-keep", R"(^bellhop\.wait\.|\.(dlq|parked)$)", keeping_definition,
                           keeping_priority,
                           "a policy with message-ttl, max-length or expires empties the wait, dead-letter "
                           "and parked queues that it matches. If `rabbitmqctl list_policies` shows a "
                           "catch-all one, outrank it"}};
  if (config.broker.is_topology_external)
    all.push_back({"bellhop-locks", R"(^bellhop\.lock\.)", keeping_definition, keeping_priority,
                   "a catch-all policy with expires deletes the commands' lock queues. Outrank it"});
  for (const config::Pipeline& pipeline : config.pipelines) {
    if (!pipeline.has_undo()) continue;
    const std::string failed = config::failed_queue_of(pipeline.name);
    all.push_back({"bellhop-keep " + failed, "^" + as_pattern(failed) + "$", keeping_definition,
                   keeping_priority, "a catch-all policy empties queue '" + failed + "' too. Outrank it"});
  }
  for (const config::Pipeline& pipeline : config.pipelines) {
    if (auto policy = dead_letter_strategy(pipeline, other_queues)) all.push_back(std::move(*policy));
  }
  if (config.pipelines.empty() && config.queues.empty() && !config.broker.is_topology_external) return all;
  all.push_back({"bellhop-local", R"(^bellhop\.(wait|return)\.|^acemq\.(dlx|retry)$)", keeping_definition,
                 keeping_priority,
                 "a policy that federates all exchanges multiplies retries and dead letters. Outrank it",
                 "exchanges"});
  for (const config::Pipeline& pipeline : config.pipelines) {
    all.push_back({"bellhop-local " + pipeline.name, "^" + as_pattern(pipeline.name) + "$",
                   keeping_definition, keeping_priority,
                   "a policy that federates all exchanges multiplies the hops of '" + pipeline.name +
                       "'. Outrank it, and copy the other keys that this exchange needs",
                   "exchanges"});
  }
  return all;
}

}  // namespace bellhop

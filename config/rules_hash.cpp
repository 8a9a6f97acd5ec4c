#include "config/rules_hash.h"

#include <set>
#include "config/queue_plan.h"
#include "proto/text.h"

namespace bellhop::config {

std::string rules_hash(const Pipeline& pipeline, const Config& config) {
  uint32_t hash = 2166136261U;  // FNV-1a, which is the same on every platform
  const auto add = [&hash](const std::string& text) {
    for (const char c : text + '\n') hash = (hash ^ static_cast<uint8_t>(c)) * 16777619U;
  };
  const auto add_numbers = [&add](auto... numbers) {
    (add(std::to_string(static_cast<uint64_t>(numbers))), ...);
  };
  // Sidecars of different releases compare their hashes, so what is added here, its order and the enums'
  // numbers are fixed. A new key adds its name and value, and only where it differs from its default.
  // test/releases/test_hashes.py fails otherwise.
  add_numbers(pipeline.dead_letter, pipeline.track, pipeline.envelope, pipeline.answers);
  if (const auto& [kind, name] = pipeline.failure_reply; kind != ErrorReply::Kind::none) {
    add("failure_reply " + name);
    add_numbers(kind);
  }
  if (pipeline.replies_by_exchange) add("reply_address");
  for (const auto* steps : {&pipeline.steps, &pipeline.undo_steps}) {
    for (const std::string& step : *steps) {
      const QueuePlan plan = plan_of_step(pipeline, step, config.queues);
      const auto& [fails_to, exchanges, by_dead_letter, routing_key, error_reply] = plan.habits;
      if (plan.on_timeout != OnTimeout::close_channel) add("on_timeout");
      if (plan.text_headers) add("text_headers");
      if (plan.has_plain_results) add("plain_results");
      for (const std::string& text : {step, plan.queue, routing_key.value_or(step), error_reply.name})
        add(text);
      add_numbers(pipeline.is_retired(step), plan.advance, plan.payload, plan.on_crash, plan.timeout_ms,
                  by_dead_letter, error_reply.kind);
      for (const uint32_t delay_ms : plan.retry_ms) add_numbers(delay_ms);
      for (const std::string& exchange : std::set(exchanges.begin(), exchanges.end())) add(exchange);
      for (const FailsTo& each : fails_to)
        add("fails_to\n" + each.exchange + "\n" + each.routing_key.value_or("#") + "\n" + each.id_member);
    }
  }
  uint8_t bytes[4];
  store_u32(bytes, hash);
  return to_hex(bytes);
}

}  // namespace bellhop::config

#include "daemon/broker/existing.h"

#include <chrono>

#include "proto/table.h"

namespace bellhop {

namespace {

using DeclareAnswer = BrokerClient::Answer;

// RabbitMQ waits this long for a quorum queue's leader, and then reports no messages and no consumers.
constexpr std::chrono::milliseconds leader_timeout{250};
constexpr std::chrono::seconds busy_queue_wait_max{10};

}  // namespace

Existing differences_of(BrokerClient& connection, const Declaration& item, const std::string& refusal) {
  ArgumentProbe probe(item);
  DeclareAnswer answer{DeclareAnswer::Kind::refused, 0, refusal};
  while (answer.kind == DeclareAnswer::Kind::refused && probe.on_refusal(answer.text) != nullptr &&
         probe.advance())
    answer = connection.declare(probe.question());
  return {probe.differences(), probe.queue_type(), answer.kind == DeclareAnswer::Kind::done,
          answer.kind == DeclareAnswer::Kind::lost};
}

Result<QueueKind> kind_of_queue(BrokerClient& connection, const std::string& queue) {
  const Declaration question = ArgumentProbe::of_queue_type(queue).question();
  const DeclareAnswer answer = connection.declare(question);
  QueueKind out;
  if (answer.kind == DeclareAnswer::Kind::lost) return Error{answer.text};
  if (answer.kind == DeclareAnswer::Kind::done || answer.code != proto::reply::precondition_failed) {
    out.problem = answer.text;
    return out;
  }
  const Existing existing = differences_of(connection, question, answer.text);
  if (existing.is_lost) return Error{"the connection was lost"};
  out.type = existing.queue_type;
  for (const Difference& each : existing.differences) {
    if (each.what == "x-delivery-limit" && each.is_known)
      out.delivery_limit = proto::decimal_integer(each.current);
    if (!each.is_known || each.is_none) continue;
    if (each.what == "x-single-active-consumer") out.has_single_active_consumer = each.current == "true";
    if (each.what == "auto_delete") out.is_auto_delete = each.current == "true";
    if (each.what == "x-message-ttl") out.has_message_ttl = true;
    if (each.what == "x-max-length-bytes") out.has_byte_limit = true;
    if (each.what == "x-overflow") out.drops_head = each.current != "reject-publish";
    if (each.what == "x-delayed-retry-type") out.delayed_retry = each.current;
    if (each.what == "x-dead-letter-exchange") out.dead_letter_exchange = each.current;
    if (each.what == "x-dead-letter-routing-key") out.dead_letter_routing_key = each.current;
  }
  if (out.type == QueueType::unknown) out.problem = answer.text;
  return out;
}

Result<std::optional<QueueCounts>> counts_of_queue(BrokerClient& connection, const std::string& queue) {
  const DeclareAnswer answer = connection.declare_passive(queue_named(queue));
  if (answer.kind == DeclareAnswer::Kind::done)
    return std::optional<QueueCounts>{QueueCounts{answer.messages, answer.consumers}};
  if (answer.kind == DeclareAnswer::Kind::refused && answer.code == proto::reply::not_found)
    return std::optional<QueueCounts>{};
  return Error{answer.text};
}

Result<std::optional<QueueCounts>> await_counts_of_queue(BrokerClient& connection, const std::string& queue) {
  using Clock = std::chrono::steady_clock;
  const Clock::time_point deadline = Clock::now() + busy_queue_wait_max;
  while (true) {
    const Clock::time_point asked_at = Clock::now();
    auto counts = counts_of_queue(connection, queue);
    const Clock::time_point now = Clock::now();
    const bool is_zero =
        counts && counts.value() && counts.value()->messages == 0 && counts.value()->consumers == 0;
    if (!is_zero || now - asked_at < leader_timeout || now >= deadline) return counts;
  }
}

}  // namespace bellhop

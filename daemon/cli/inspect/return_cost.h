// What it costs to give a message back that was only looked at. Pure.
//
// At each return, a quorum queue drops or dead-letters a message whose count is above its delivery limit: 20
// from RabbitMQ 4.0 on, where nothing else is set. Before 4.3, every return adds to the count. From 4.3 on a
// nack does not, but a dead letter brings its count along, and the queue may hold back what was returned
// (delayed retry).
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "daemon/broker/existing.h"

namespace bellhop {

struct ReturnCost {
  bool counts = false;
  std::optional<int64_t> limit;  // how often a message may come back; nothing: none that can be seen
  bool delays = false;           // the message is hidden from consumers for a while
  bool may_drop = false;         // it may be a quorum queue
  bool costs_attempts = false;   // sidecars take many returns for a worker's crashes or timeouts

  // False also with the limit of bellhop's own quorum queues, which only a policy lowers.
  bool wears() const { return counts && limit.value_or(0) < INT32_MAX; }
};

// An unknown type may be a quorum queue. {0, 0} is an unknown version.
ReturnCost cost_of_return(const QueueKind& kind, std::pair<int, int> broker_version);

// fine: look. close: few returns are left. last: the next return is the message's end.
enum class Risk { fine, close, last };

struct ReturnHistory {
  int64_t deliveries = 0;    // x-delivery-count
  int64_t acquisitions = 0;  // x-acquired-count, which counts nacks too from 4.3 on
};
ReturnHistory history_of(const Incoming& message);

// By the limits that can be seen: the queue's, and that of attempts.
Risk risk_of(const ReturnCost& cost, const ReturnHistory& history);
// The lowest delivery limit with which the message survives a return.
int64_t limit_needed(const ReturnCost& cost, const ReturnHistory& history);
// A policy might forbid its return, in a queue whose limit is known to be at least `proven_limit`.
bool needs_proof(const ReturnCost& cost, const ReturnHistory& history, int64_t proven_limit);
// Any message would be close to it: nothing can be looked at without a risk.
bool is_always_close(const ReturnCost& cost);

}  // namespace bellhop

#include "daemon/cli/inspect/return_cost.h"

#include <algorithm>

#include "daemon/pipeline/deaths.h"
#include "proto/content_header.h"
#include "proto/table.h"

namespace bellhop {

namespace {

constexpr std::pair<int, int> first_with_a_limit{4, 0}, first_without_cost{4, 3};
constexpr int64_t default_limit = 20;
// A sidecar of 0.14.0 may share the queue. Beyond this, it hands a message over alone, and at 20 it fails it.
constexpr int64_t harmless_acquisitions = 15;

// A quarter of the returns, and at least two, are called close.
Risk risk_within(int64_t limit, int64_t returns) {
  if (returns >= limit) return Risk::last;
  return limit - returns <= std::max<int64_t>(limit / 4, 2) ? Risk::close : Risk::fine;
}

}  // namespace

ReturnCost cost_of_return(const QueueKind& kind, std::pair<int, int> broker_version) {
  ReturnCost out;
  out.may_drop = kind.type == QueueType::quorum || kind.type == QueueType::unknown;
  out.counts = out.may_drop && broker_version < first_without_cost;
  // Messages are given back by a nack there, which the type `failed` does not delay.
  out.delays = !out.counts && (kind.delayed_retry == "all" || kind.delayed_retry == "returned");
  if (!out.may_drop) return out;
  out.limit = kind.delivery_limit;
  if (!out.limit && broker_version >= first_with_a_limit) out.limit = default_limit;
  // -1 is no limit from 4.0 on, and before the smallest of all.
  if (out.limit && *out.limit < 0 && broker_version >= first_with_a_limit) out.limit.reset();
  return out;
}

ReturnHistory history_of(const Incoming& message) {
  const auto header = proto::decode_content_header(message.header);
  if (!header || !message.redelivered) return {};
  const Bytes fields = header.value().header_fields();
  const auto acquired = proto::find_field(fields, "x-acquired-count");
  const int64_t deliveries = std::clamp<int64_t>(delivery_count_of(fields, true), 0, INT32_MAX);
  return {deliveries, acquired ? std::max<int64_t>(proto::field_integer(*acquired).value_or(0), 0) : 0};
}

Risk risk_of(const ReturnCost& cost, const ReturnHistory& history) {
  if (cost.counts) return cost.limit ? risk_within(*cost.limit, history.deliveries) : Risk::fine;
  if (cost.limit && history.deliveries > *cost.limit) return Risk::last;
  return cost.costs_attempts ? risk_within(harmless_acquisitions, history.acquisitions) : Risk::fine;
}

int64_t limit_needed(const ReturnCost& cost, const ReturnHistory& history) {
  return history.deliveries + (cost.counts ? 1 : 0);
}

// Where every return counts, a limit of 0 would put all messages at risk. The scan parks them instead.
bool needs_proof(const ReturnCost& cost, const ReturnHistory& history, int64_t proven_limit) {
  const int64_t assumed_limit = cost.counts ? 1 : 0;
  return cost.may_drop && limit_needed(cost, history) > std::max(proven_limit, assumed_limit);
}

bool is_always_close(const ReturnCost& cost) {
  return risk_of(cost, {}) != Risk::fine;
}

}  // namespace bellhop

#include "daemon/cli/inspect/return_cost.h"

#include <algorithm>

namespace bellhop {

namespace {

constexpr std::pair<int, int> first_with_a_limit{4, 0}, first_without_cost{4, 3};
constexpr int64_t default_limit = 20;

// So few returns left are called close: a quarter of them, two at least.
int64_t close_from(int64_t limit) {
  return std::max<int64_t>(limit / 4, 2);
}

}  // namespace

ReturnCost cost_of_return(const QueueKind& kind, std::pair<int, int> broker_version) {
  ReturnCost out;
  const bool may_be_quorum = kind.type == QueueType::quorum || kind.type == QueueType::unknown;
  out.counts = may_be_quorum && broker_version < first_without_cost;
  // Messages are given back by a nack there, which the type `failed` does not delay.
  out.delays = !out.counts && (kind.delayed_retry == "all" || kind.delayed_retry == "returned");
  if (!out.counts) return out;
  out.limit = kind.delivery_limit;
  if (!out.limit && broker_version >= first_with_a_limit) out.limit = default_limit;
  // -1 is no limit from 4.0 on, and before the smallest of all.
  if (out.limit && *out.limit < 0 && broker_version >= first_with_a_limit) out.limit.reset();
  return out;
}

Risk risk_of(const ReturnCost& cost, int64_t deliveries) {
  if (!cost.counts || !cost.limit) return Risk::fine;
  const int64_t left = *cost.limit - deliveries;
  if (left <= 0) return Risk::last;
  return left <= close_from(*cost.limit) ? Risk::close : Risk::fine;
}

bool is_always_close(const ReturnCost& cost) {
  return risk_of(cost, 0) != Risk::fine;
}

}  // namespace bellhop

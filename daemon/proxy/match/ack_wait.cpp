#include "daemon/proxy/match/ack_wait.h"

#include <algorithm>

#include "daemon/base/fixed_wait.h"
#include "daemon/log/assert.h"

namespace bellhop {

namespace {

// How far a settlement may be ahead of a publish that was sent before it, on another connection.
constexpr uint64_t overtaken_ms = 25;
constexpr uint64_t held_ack_ms = 250;

}  // namespace

uint64_t running_hop_wait_ms(uint64_t hold_ms_max) {
  return std::max<uint64_t>(hold_ms_max, 1000);
}

uint64_t resend_wait_ms(const config::QueuePlan& plan, AckKind kind, bool is_redelivered,
                        bool may_be_copied) {
  BELLHOP_ASSERT(kind != AckKind::none, "only a settlement waits for a resend");
  if (kind == AckKind::requeue || kind == AckKind::hand_back) return 0;
  if (std::ranges::all_of(plan.habits.retry_exchanges, &std::string::empty))
    return may_be_copied ? overtaken_ms : 0;
  return kind == AckKind::reject && is_redelivered ? announced_resend_ms : overtaken_ms;
}

bool may_overtake_hop(const AckFacts& ack, const WorkerHabits& habits) {
  constexpr size_t bare_acks_max = 1024;
  BELLHOP_ASSERT(awaits_workers_hop(ack.plan), "only a step with advance: publish has late hops");
  if (ack.has_lease || ack.is_revoked) return false;
  if (ack.is_planned || habits.hops_apart(ack.plan.step)) return true;
  return ack.needs_result && !ack.channel_habits.carries_hops() &&
         (ack.channel_habits.newest_hop_tag() != 0 || ack.acked_early_count < bare_acks_max);
}

LateHopWait late_hop_wait(const AckFacts& ack, const WorkerHabits& habits, uint64_t now_ms) {
  static const uint64_t copy_ms = fixed_wait_ms("late_hop", 3000);
  uint64_t since_ms = ack.acked_ms;
  if (ack.tag > ack.channel_habits.newest_hop_tag())
    since_ms = ack.has_open_hops ? now_ms : std::max(since_ms, ack.channel_habits.newest_hop_ms());
  uint64_t ack_ms = held_ack_ms;
  if (habits.ends_runs(ack.channel_habits, ack.plan.queue)) {
    // With a publishing connection two threads race for most acks, and the broker keeps an input more safely
    // than a copy does. But a worker without other deliveries would stand still.
    const bool may_race = ack.is_closing
                              ? habits.hops_apart(ack.plan.step)
                              : ack.has_other_deliveries && habits.has_publishing_connection(ack.plan.step);
    ack_ms = may_race ? overtaken_ms : 0;
  }
  return {since_ms + ack_ms, since_ms + (ack.is_closing ? ack_ms : copy_ms)};
}

}  // namespace bellhop

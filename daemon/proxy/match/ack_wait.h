// Decides how long a worker's settlement waits for a publish that would change its meaning. A settlement can
// overtake a publish that its worker sent first, on another channel or connection.
//
// 1. An ack waits for a hop that has begun. That is checked again after consume.hold_max, but at least 1 s.
// 2. An ack or a final reject waits 25 ms where a resend or a failure's copy is likely: on a step that names
//    retry exchanges or `fails_to`, and for a Celery task. With retry exchanges, a rejected redelivery waits
//    4 s.
// 3. An ack without a hop expects a *late hop* if its run is planned to go on, or its step hops apart.
//    It also does if its run needs a result and its channel carries no hops, until 1,024 such acks are
//    waiting and no hop has ever come. The ack of an HTTP lease or of a revoked delivery expects none.
// 4. bellhop holds such an ack for 250 ms.
// 5. If the worker is known to end runs, the ack passes at once. It still waits 25 ms if the step hops on a
//    connection of its own, and the worker has other deliveries to work on.
// 6. The input's copy stays for 3 s. A hop that is refused in that time sends the copy back to the step.
// 7. Before a close or a commit, ack and copy both wait 250 ms. For a worker that ends runs they wait
//    25 ms if the step hops apart, and otherwise not at all.
// 8. The waits of rules 4 to 7 start anew while the hops of older inputs are still coming.
// 9. A commit waits until the hops of its inputs are confirmed or refused, and each input whose hop was
//    refused is requeued. It waits at most consume.hold_max for a hop's upload. The step then runs again,
//    although that hop may still arrive.
// 10. Rules 6 and 9 are the only protection for an ack that does not wait for its hop's confirm. If the hop
//     is refused after the copy of rule 6 has gone, by its time or with its channel, the run is lost.
//
// Times are SessionHost::now_ms. These functions change nothing.
#pragma once

#include "config/queue_plan.h"
#include "daemon/proxy/match/worker_habits.h"

namespace bellhop {

// How a worker has settled a delivery.
enum class AckKind : uint8_t {
  none,
  ack,
  requeue,    // basic.nack with requeue
  hand_back,  // basic.reject with requeue, or a nack of all, which workers send just before they cancel
  reject,     // either of them without requeue
};

// Rule 1.
uint64_t running_hop_wait_ms(uint64_t hold_ms_max);

// Rule 2. `may_be_copied`: the input is watched for a failure's copy, or is a Celery worker's task.
uint64_t resend_wait_ms(const config::QueuePlan& plan, AckKind kind, bool is_redelivered, bool may_be_copied);
// Symfony rejects a redelivery, and then declares a delay queue before it publishes.
inline constexpr uint64_t announced_resend_ms = 4000;

inline bool awaits_workers_hop(const config::QueuePlan& plan) {
  return plan.advance == config::Advance::publish && !plan.step.empty();
}

// The ack of a run's input. Precondition: awaits_workers_hop(plan).
struct AckFacts {
  const config::QueuePlan& plan;
  const WorkerHabits::OfChannel& channel_habits;
  uint64_t tag = 0, acked_ms = 0;
  bool has_lease = false, is_revoked = false;
  bool is_planned = false;   // RunInput::is_planned
  bool needs_result = true;  // for a next step, or for a caller
  // The rest describes its channel.
  bool is_closing = false;     // or transactional
  bool has_open_hops = false;  // other acks wait for their outcomes
  bool has_other_deliveries = false;
  size_t acked_early_count = 0;
};

// Rule 3.
bool may_overtake_hop(const AckFacts& ack, const WorkerHabits& habits);

// Rules 4 to 8.
struct LateHopWait {
  uint64_t ack_until_ms, copy_until_ms;
};
LateHopWait late_hop_wait(const AckFacts& ack, const WorkerHabits& habits, uint64_t now_ms);

}  // namespace bellhop

// What each event adds to the metrics (docs/operations.md).
#include "daemon/proxy/events/listeners.h"

namespace bellhop {

namespace {

Counter& counter_of(StepFailures<Counter>& counters, const FailureFate& fate) {
  if (fate.outcome == FailureOutcome::retried) return counters.retries[static_cast<size_t>(fate.retry)];
  auto& by_reason = fate.outcome == FailureOutcome::undone ? counters.undos : counters.dead_letters;
  return by_reason[static_cast<size_t>(fate.failure)];
}

void count_requeue(const MessageEvent& event, const event::Settled& settled) {
  const config::QueuePlan* const plan = settled.plan;
  if (settled.kind != event::Settled::requeue || plan == nullptr || !plan->retry_ms.empty()) return;
  // Messages without a run share one count, and a worker that stops requeues many of them once.
  if (!settled.is_redelivered && event.message().run.empty()) return;
  event.session.outlets.meter->requeue_loops().count(plan->pipeline, plan->step, event.message().run,
                                                     RequeueLoops::Clock::now());
}

}  // namespace

void count_event(const MessageEvent& event) {
  SessionMeter& meter = event.session.meter;
  // What its publisher takes for routed.
  const auto dropped = [&event] { event.session.outlets.meter->dropped_unroutable(); };
  match(
      event.what, [&](const event::PublishRefused& e) { meter.settle(e.mark, PublishOutcome::refused); },
      [&](const event::PublishDropped& e) {
        meter.settle(e.mark, PublishOutcome::refused);
        event.session.outlets.meter->dropped_publish();
      },
      [&](const event::Unroutable& e) {
        if (e.kind != event::Unroutable::nacked_start) dropped();
      },
      [&](const event::ReturnGivenUp& e) {
        if (!e.is_nacked) dropped();
      },
      [&](const event::ReplyUnroutable& e) {
        if (!e.is_returned) dropped();
      },
      [&](const event::CallerMissed&) { event.session.outlets.meter->dropped_reply(); },
      [&](const event::EndedEarly& e) { event.session.outlets.meter->ended_early(e.where); },
      [&](const event::ClaimArrived& e) {
        event.session.outlets.meter->store(e.store_number).claim_arrived(e.age_thousandths);
      },
      [&](const event::Waited& e) { meter.times(e.plan.pipeline, e.plan.step).wait.add(e.wait_ms); },
      [&](const event::Answered& e) { meter.work_ended(e.plan, e.work_ms, e.how); },
      [&](const event::Settled& e) { count_requeue(event, e); },
      [&](const event::RequeuedAgain& e) {
        event.session.outlets.meter->queue_loops().count(event.session.vhost, event.message().queue,
                                                         e.no_retry_reason, e.arrived_at,
                                                         QueueLoops::Clock::now());
      },
      [&](const event::Parked& e) { meter.parked(e.counted_as); },
      [&](const event::Hopped& e) {
        if (!e.is_discarded) meter.hopped(e.pipeline, e.step, e.outcome);
      },
      [&](const event::HopFailed& e) {
        if (!e.is_park) meter.hopped(e.pipeline, e.step, e.outcome);
      },
      [&](const event::HopRefused& e) { meter.hopped(e.pipeline, e.step, HopOutcome::refused); },
      [&](const event::Failed& e) { counter_of(meter.failures(e.plan.pipeline, e.plan.step), e.fate).add(); },
      [&](const event::FailureRequeued& e) { meter.failures(e.plan.pipeline, e.plan.step).requeued.add(); });
}

}  // namespace bellhop

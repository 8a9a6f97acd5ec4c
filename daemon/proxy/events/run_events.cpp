// What each event means for a tracked run, and how the run's event reaches the stream (docs/wire-format.md,
// "Run events").
#include "config/queue_names.h"
#include "daemon/proxy/events/listeners.h"
#include "daemon/runs/event_sender.h"

namespace bellhop {

namespace {

using proto::RunEvent;
using proto::RunOutcome;

void add_hop(RunEvent& run, const event::Hopped& hop) {
  run.outcome = RunOutcome::end;
  if (hop.outcome == HopOutcome::finished) return;
  if (run.is_undoing && hop.next_step == config::failed_step) {
    run.queue = config::failed_queue_of(hop.pipeline);
  } else {
    run.outcome = RunOutcome::hop;
    run.next = hop.next_step;
  }
}

void add_fate(RunEvent& run, const event::Failed& failed) {
  const FailureFate& fate = failed.fate;
  run.reason = fate.shown_reason();
  if (fate.outcome == FailureOutcome::retried) {
    run.outcome = RunOutcome::retry;
    run.delay_ms = fate.delay_ms;
    run.is_uncounted = fate.is_uncounted();
  } else if (fate.outcome == FailureOutcome::undone) {
    run.outcome = RunOutcome::undo;
    run.next = fate.undo_route.substr(0, fate.undo_route.find(','));
  } else {
    run.outcome = RunOutcome::failure;
    run.queue = failed.routing_key;
  }
}

}  // namespace

void add_outcome(RunEvent& run, const AnyEvent& what) {
  const auto left_in = [&run](RunOutcome outcome, std::string_view queue, std::string_view reason) {
    run.outcome = outcome;
    run.queue = queue;
    run.reason = reason;
  };
  match(
      what, [&](const event::Started&) { run.outcome = RunOutcome::start; },
      [&](const event::StartReturned&) { left_in(RunOutcome::failure, {}, proto::returned_start_reason); },
      [&](const event::Parked& e) { left_in(RunOutcome::park, e.parked_queue, e.reason); },
      [&](const event::Rejected& e) {
        left_in(e.is_retry ? RunOutcome::retry : RunOutcome::failure, e.dead_letter_queue, e.reason);
        run.is_uncounted = e.is_retry;
      },
      [&](const event::AckedWithoutHop& e) {
        run.outcome = e.is_last_step ? RunOutcome::end : RunOutcome::ack;
      },
      [&](const event::Hopped& e) { add_hop(run, e); }, [&](const event::Failed& e) { add_fate(run, e); });
}

void send_run_event(const MessageEvent& event) {
  EventSender* const sender = event.session.outlets.run_events.get();
  if (sender == nullptr) return;
  if (event.run) sender->send(event.session.vhost, *event.run);
  if (std::holds_alternative<event::StartForgotten>(event.what)) sender->drop(event.session.vhost);
}

}  // namespace bellhop

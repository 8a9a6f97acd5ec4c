#include "daemon/proxy/settle/disposal.h"

#include <algorithm>
#include <utility>

#include "config/queue_names.h"
#include "daemon/base/epoch.h"
#include "daemon/broker/declarations.h"
#include "daemon/pipeline/park.h"
#include "daemon/pipeline/sent_time.h"
#include "daemon/pipeline/undo.h"
#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/channel/run_tracking.h"

namespace bellhop {

namespace {

WaitFacts wait_facts_of(const SessionState& state, const Input& input, const Failure& failure,
                        uint32_t delay_ms) {
  // It stands for a redelivery, which does not expire: its work may be done.
  if (failure.cause == RetryReason::redelivered)
    return {0, 0, input.follows_loss, failure.marks_suspect || input.is_marked, 0, input.is_from_batch};
  // After a refused hop the step was done in time, so the expiration starts anew with the next delivery.
  const auto left_ms = failure.cause != RetryReason::hop_refused ? life_left_ms(state, input) : std::nullopt;
  const int64_t now_ms = epoch_ms(),
                expires_at_ms = left_ms ? now_ms + std::max<int64_t>(*left_ms, delay_ms) : 0;
  return {now_ms + delay_ms,
          expires_at_ms,
          failure.cause == RetryReason::worker_lost,
          false,
          failure.is_unstored_reply ? input.unstored_replies + 1 : 0,
          input.is_from_batch};
}

Disposal failed_for_good(const Attempt& attempt, const Failure& failure) {
  Disposal disposal;
  if (failure.verdict == Verdict::retry) {
    disposal.reason = exhausted_error(attempt, failure.reason);
  } else if (failure.verdict == Verdict::fail) {
    disposal.failure = FailureReason::failed;
    disposal.reason = failure.reason.empty() ? "failed by its worker" : failure.reason;
  } else if (failure.verdict == Verdict::expire) {
    disposal.failure = FailureReason::expired;
    const std::string& last = failure.reason.empty() ? attempt.last_reason : failure.reason;
    disposal.reason = last.empty() ? "expired" : "expired: " + last;
  } else {
    disposal.failure = FailureReason::rejected;
    disposal.reason = "rejected by its worker";
  }
  return disposal;
}

}  // namespace

std::optional<uint32_t> delay_of(const Input& input, const Failure& failure) {
  if (failure.verdict != Verdict::retry) return {};
  if (failure.cause == RetryReason::redelivered) return 0;
  const config::QueuePlan& plan = *input.plan;
  const int64_t free_round = failure.is_unstored_reply ? input.unstored_replies + 1 : 1;
  const auto delay_ms = plan.delay_after(failure.cause == RetryReason::hop_refused
                                             ? std::min(free_round, std::ssize(plan.retry_ms))
                                             : input.attempt);
  // The suspect may be innocent, so one loss is never the end.
  const bool is_first_loss = failure.cause == RetryReason::worker_lost && !input.follows_loss;
  return delay_ms || !is_first_loss ? delay_ms : plan.delay_after(std::ssize(plan.retry_ms));
}

std::optional<int64_t> life_left_ms(const SessionState& state, const Input& input) {
  if (input.expires_in_ms == Input::never_expires) return {};
  return int64_t{input.expires_in_ms} - (state.meter.now_ms - input.arrived_ms);
}

Result<Disposal> dispose(Buffer& frames, SessionState& state, const Input& input, const Attempt& attempt,
                         Bytes body, const Failure& failure, const std::vector<std::string>& missing,
                         RejectsGo rejects) {
  const RepublishOn on{state.private_channel_id, state.broker_user, state.broker_frame_bytes_max};
  Disposal disposal;
  if (is_rejection(failure.verdict) && input.plan->habits.retries_by_dead_letter) return disposal;
  const bool is_at_unknown_step = is_rejection(failure.verdict) && !input.plan->unknown_step.empty();
  bool is_written = false;
  if (const auto delay_ms = delay_of(input, failure)) {
    disposal.outcome = FailureOutcome::retried;
    disposal.to = {retry_exchange_of(attempt.queue, *delay_ms), attempt.routing_key};
    disposal.reason = failure.cause != RetryReason::redelivered ? failure.reason
                      : failure.marks_suspect                   ? "its worker ended"
                                                                : "redelivered too often";
    disposal.delay_ms = *delay_ms;
    disposal.retry = failure.cause;
    is_written = put_retry(frames, on, attempt, *delay_ms, attempt.number + (disposal.is_uncounted() ? 0 : 1),
                           failure.reason, wait_facts_of(state, input, failure, *delay_ms));
  } else if (failure.verdict == Verdict::requeue) {
    const config::QueuePlan& plan = *input.plan;
    Resend copy;
    copy.header = attempt.header;
    disposal.outcome = FailureOutcome::retried;
    disposal.to = copy.to = with_exchange({plan.pipeline, plan.step, plan.pipeline, plan.queue}, missing);
    disposal.retry = RetryReason::hop_refused;
    if (put_resend(frames, on, attempt, copy, &body, state.is_translated, false)) return disposal;
  } else if (failure.verdict == Verdict::resend) {
    disposal.outcome = FailureOutcome::retried;
    disposal.to = failure.resend->to;
    disposal.reason = "resent by its worker";
    disposal.retry = failure.cause;
    const bool is_withheld = input.plan->payload == config::PayloadMode::none;
    // For a delay exchange the expiration is the delay.
    const bool carries = (input.plan->may_start_undo || input.plan->answers) &&
                         disposal.to.exchange.empty() && input.run->position != 0;
    if (put_resend(frames, on, attempt, *failure.resend, is_withheld ? &body : nullptr, state.is_translated,
                   carries))
      return disposal;
  } else if (failure.verdict == Verdict::park || is_at_unknown_step) {
    // The step's own rules might have started an undo, so the run is kept for a replay.
    if (is_at_unknown_step && rejects == RejectsGo::elsewhere) return disposal;
    disposal.passes_reject = is_at_unknown_step && rejects == RejectsGo::perhaps_nowhere;
    disposal.outcome = FailureOutcome::parked;
    disposal.to = {"", parked_queue_of(attempt.queue, state.exclusive_queues.contains(attempt.queue))};
    disposal.reason = !is_at_unknown_step ? failure.reason
                                          : "rejected by its worker, and the sidecar's configuration lacks " +
                                                input.plan->unknown_step;
    is_written = put_park(frames, on.channel, disposal.to.routing_key, attempt.header, body.size(),
                          disposal.reason, on.broker_user, on.frame_bytes_max, attempt.routing_key);
  } else {
    disposal = failed_for_good(attempt, failure);
    const auto run_id = state.uuids.next();
    Result<std::optional<Undo>> undo = std::optional<Undo>{};
    if (failure.verdict != Verdict::dead_letter)
      undo = undo_of(table_of(attempt.header), *input.plan, *state.snapshot->routing, disposal.reason,
                     proto::view(run_id));
    if (undo && undo.value()) {
      Undo& started = *undo.value();
      disposal.outcome = FailureOutcome::undone;
      disposal.to = started.to = with_exchange(std::move(started.to), missing);
      for (const std::string& step : started.steps)
        disposal.undo_route += (disposal.undo_route.empty() ? "" : ",") + step;
      proto::put_field(started.fields, sent_at_header, epoch_ms());
      is_written = put_undo(frames, on, attempt, started);
    } else if (undo && is_rejection(failure.verdict) && !input.plan->is_undo_step &&
               rejects != RejectsGo::perhaps_nowhere) {
      const Destination to{dead_letters_exchange, config::dead_letter_queue_of(attempt.queue)};
      // The broker's own limit on headers is wider.
      is_written =
          rejects == RejectsGo::to_dlq && put_rejected(frames, on, attempt, to.exchange, epoch_ms() / 1000,
                                                       state.broker_version >= std::pair(3, 13));
      if (!is_written) return disposal;
      disposal.outcome = FailureOutcome::dead_lettered;
      disposal.to = to;
    } else {
      if (!undo) disposal.reason = undo.error();
      disposal.passes_reject = undo && is_rejection(failure.verdict) && rejects == RejectsGo::perhaps_nowhere;
      disposal.outcome = FailureOutcome::dead_lettered;
      disposal.to = {"", config::dead_letter_queue_of(attempt.queue)};
      is_written = put_dead_letter(frames, on, attempt, disposal.reason);
    }
  }
  if (!is_written) {
    return Error{"its headers are malformed, or do not fit the broker's frame_max (" +
                 std::to_string(on.frame_bytes_max) + " bytes)"};
  }
  proto::put_body_frames(frames, on.channel, body, on.frame_bytes_max);
  return disposal;
}

Result<Disposal> dispose_of_oversized(Buffer& frames, const SessionState& state, const Attempt& attempt,
                                      Bytes body, const std::string& error, bool rejects_reach_dlq) {
  Disposal disposal;
  disposal.reason = error;
  if (rejects_reach_dlq) return disposal;
  const RepublishOn on{state.private_channel_id, state.broker_user, state.broker_frame_bytes_max};
  frames.clear();
  if (!put_dead_letter(frames, on, attempt, error)) return Error{error};
  proto::put_body_frames(frames, on.channel, body, on.frame_bytes_max);
  disposal.outcome = FailureOutcome::dead_lettered;
  disposal.failure = FailureReason::failed;
  disposal.to = {"", config::dead_letter_queue_of(attempt.queue)};
  return disposal;
}

}  // namespace bellhop

#include "daemon/proxy/retry/disposal.h"

#include <utility>

#include "config/queue_names.h"
#include "daemon/base/epoch.h"
#include "daemon/broker/declarations.h"
#include "daemon/log/trouble.h"
#include "daemon/pipeline/sent_time.h"
#include "daemon/pipeline/undo.h"
#include "daemon/proxy/log_about.h"
#include "daemon/proxy/tap_lines.h"

namespace bellhop {

namespace {

Disposal failed_for_good(const Attempt& attempt, const Failure& failure) {
  Disposal disposal;
  if (failure.verdict == Verdict::retry) {
    disposal.reason = exhausted_error(attempt, failure.reason);
  } else if (failure.verdict == Verdict::fail) {
    disposal.failure = FailureReason::failed;
    disposal.reason = failure.reason.empty() ? "failed by its worker" : failure.reason;
  } else if (failure.verdict == Verdict::expire) {
    disposal.failure = FailureReason::expired;
    disposal.reason = failure.reason.empty() ? "expired" : "expired: " + failure.reason;
  } else {
    disposal.failure = FailureReason::rejected;
    disposal.reason = "rejected by its worker";
  }
  return disposal;
}

void count(StepFailures<Counter>& counters, const Disposal& disposal) {
  if (disposal.outcome == FailureOutcome::retried)
    return counters.retries[static_cast<size_t>(disposal.retry)].add();
  auto& by_reason = disposal.outcome == FailureOutcome::undone ? counters.undos : counters.dead_letters;
  by_reason[static_cast<size_t>(disposal.failure)].add();
}

}  // namespace

std::optional<uint32_t> delay_of(const Input& input, const Failure& failure) {
  if (failure.verdict != Verdict::retry) return {};
  const config::QueuePlan& plan = *input.plan;
  const auto delay_ms = plan.delay_after(failure.cause == RetryReason::hop_refused ? 1 : input.attempt);
  // The suspect may be innocent, so one loss is never the end.
  const bool is_first_loss = failure.cause == RetryReason::worker_lost && !input.follows_loss;
  return delay_ms || !is_first_loss ? delay_ms : plan.delay_after(std::ssize(plan.retry_ms));
}

std::optional<int64_t> life_left_ms(const SessionState& state, const Input& input) {
  if (input.expires_in_ms == Input::never_expires) return {};
  return int64_t{input.expires_in_ms} - (state.meter.now_ms - input.arrived_ms);
}

Result<Disposal> dispose(Buffer& frames, SessionState& state, const Input& input, const Original& original,
                         const Failure& failure, const std::vector<std::string>& missing,
                         bool has_own_dead_letters) {
  const Attempt& attempt = original.attempt;
  const RepublishOn on{state.private_channel_id, state.broker_user, state.broker_frame_bytes_max};
  Disposal disposal;
  bool is_written = false;
  if (const auto delay_ms = delay_of(input, failure)) {
    disposal.outcome = FailureOutcome::retried;
    disposal.to = {config::wait_queue_of(attempt.queue, *delay_ms), attempt.routing_key};
    disposal.reason = failure.reason;
    disposal.delay_ms = *delay_ms;
    disposal.retry = failure.cause;
    const auto left_ms = life_left_ms(state, input);
    is_written =
        put_retry(frames, on, attempt, *delay_ms,
                  attempt.number + (failure.cause == RetryReason::hop_refused ? 0 : 1), failure.reason,
                  {epoch_ms() + *delay_ms, left_ms ? epoch_ms() + *left_ms : 0,
                   failure.cause == RetryReason::worker_lost});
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
    } else if (undo && is_rejection(failure.verdict) && !input.plan->is_undo_step) {
      const Destination to{dead_letters_exchange, config::dead_letter_queue_of(attempt.queue)};
      // The broker's own limit on headers is wider.
      is_written = has_own_dead_letters && put_rejected(frames, on, attempt, to.exchange, epoch_ms() / 1000,
                                                        state.broker_version >= std::pair(3, 13));
      if (!is_written) return disposal;
      disposal.outcome = FailureOutcome::dead_lettered;
      disposal.to = to;
    } else {
      if (!undo) disposal.reason = undo.error();
      disposal.outcome = FailureOutcome::dead_lettered;
      disposal.to = {"", config::dead_letter_queue_of(attempt.queue)};
      is_written = put_dead_letter(frames, on, attempt, disposal.reason);
    }
  }
  if (!is_written) {
    return Error{"its headers are malformed, or do not fit the broker's frame_max (" +
                 std::to_string(on.frame_bytes_max) + " bytes)"};
  }
  proto::put_body_frames(frames, on.channel, original.body, on.frame_bytes_max);
  return disposal;
}

void report(const SessionState& state, uint16_t channel, const config::QueuePlan& plan,
            const Attempt& attempt, const Disposal& disposal) {
  count(state.meter.failures(plan.pipeline, plan.step), disposal);
  const bool is_retry = disposal.outcome == FailureOutcome::retried;
  const bool is_hop_refused = is_retry && disposal.retry == RetryReason::hop_refused;
  const auto add_facts = [&](LogFields& fields) {
    fields.add({{"queue", attempt.queue}, {"attempt", attempt.number}});
    if (is_retry) fields.add({"delay_ms", disposal.delay_ms});
    fields.add({if_known("undo", disposal.undo_route),
                if_known("reason", is_hop_refused && disposal.reason.empty()
                                       ? std::string_view("its hop was refused")
                                       : std::string_view(disposal.reason))});
  };
  if (state.shared.taps.is_on()) {
    LogFields fields = begin_tap_line(state, "failure");
    fields.add({{"outcome", name_of(disposal.outcome)},
                {"exchange", attempt.exchange},
                {"routing_key", attempt.routing_key}});
    add_facts(fields);
    tell(state, end_tap_line(fields, attempt.header));
  }
  LogFields fields = state.who({{"channel", channel}});
  add_facts(fields);
  add_message(fields, attempt.header);
  if (is_retry) {
    tell_trouble("retry", attempt.queue + " " + std::to_string(attempt.number), "message retried", fields,
                 spdlog::level::info);
  } else {
    const char* const what =
        disposal.outcome == FailureOutcome::undone ? "undo started" : "message dead-lettered";
    tell_trouble(what, attempt.queue + ": " + failure_reason_names[static_cast<size_t>(disposal.failure)],
                 what, fields);
  }
  if (logs(spdlog::level::debug))
    log_debug("copy confirmed", fields.add({"outcome", name_of(disposal.outcome)}));
}

}  // namespace bellhop

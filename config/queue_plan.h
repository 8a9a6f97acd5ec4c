// Works out what applies to the deliveries of a queue. For each option that is the step's
// own, else its pipeline's, else that of the first entry of `queues` which matches.
//
// `text_headers` converts only the worker's delivery. Retries, dead letters and hops keep the original types.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "config/config.h"

namespace bellhop::config {

// What bellhop does with the deliveries of a queue. It points into no configuration, because a delivery keeps
// the plan that it arrived under until it is settled, whatever a reload does.
struct QueuePlan {
  std::string pipeline, step;  // empty: none. An undo step has its full name, as in charge.undo
  std::string queue = {};
  // An entry of `queues` applies, or it is a step of a pipeline with any option or `undo`.
  bool has_rule = false;
  std::vector<uint32_t> retry_ms = {};  // empty: no retries
  std::string no_retry_reason = {};     // why retry_ms is empty although the rule has delays
  PayloadMode payload = PayloadMode::change;
  bool is_undo_step = false;
  bool may_start_undo = false;  // it is a step, but no undo step, of a pipeline with undo
  bool is_tracked = false;      // it is a step of a pipeline with `track`, with or without a rule
  // It is a step without `queue`, of a pipeline with `declare` and `dead_letter`.
  bool is_declared_with_dead_letters = false;
  OnCrash on_crash = OnCrash::retry;
  uint32_t timeout_ms = 0;  // 0: none
  Advance advance = Advance::publish;
  bool is_existing_queue = false;  // a step's key `queue` names it
  // With is_existing_queue, for messages without the pipeline's slip: the plan that the queue would have were
  // it no step. Null: it would have none.
  std::shared_ptr<const QueuePlan> without_slip = {};
  // Of one delivery at a last step that this file lacks: UnknownStep::name. A reject then parks it.
  std::string unknown_step = {};
  Habits habits = {};
  bool answers = false;              // it is a step, but no undo step, of a pipeline with `result: reply`
  ErrorReply failure_reply = {};     // its pipeline's
  bool replies_by_exchange = false;  // likewise
  OnTimeout on_timeout = OnTimeout::close_channel;
  bool text_headers = false;
  bool has_plain_results = false;  // they need no encryption, even if their input had it

  // The queue is part of its pipeline's topology.
  bool is_pipelines_queue() const { return !step.empty() && !is_existing_queue; }
  // bellhop keeps a copy of each unsettled delivery.
  bool keeps_copies() const { return has_rule || !step.empty() || !unknown_step.empty(); }
  // bellhop.retry and bellhop.fail work.
  bool takes_verdicts() const { return has_rule || is_tracked; }
  // A publish of the input to its queue is the worker's own retry.
  bool takes_resends() const { return advance != Advance::publish || !habits.retry_exchanges.empty(); }
  // Some frameworks answer any reply_to, and the caller would take that for the run's result.
  bool hides_reply_to() const { return answers && advance == Advance::ack; }
  bool counts_crashes() const { return !retry_ms.empty() && on_crash == OnCrash::retry; }
  // How long a message waits after its attempt of this number, counted from 1. Nothing: that was the last.
  std::optional<uint32_t> delay_after(int64_t attempt) const {
    if (attempt < 1 || static_cast<uint64_t>(attempt) > retry_ms.size()) return std::nullopt;
    return retry_ms[static_cast<size_t>(attempt - 1)];
  }
};

// Of a queue that is no step's. Precondition: it is no pipeline's failed queue either.
QueuePlan plan_of_queue(std::string_view queue, const std::vector<QueueRule>& rules);
// Precondition: pipeline.find_step(step).
QueuePlan plan_of_step(const Pipeline& pipeline, std::string_view step, const std::vector<QueueRule>& rules);
// The plans with a rule of all queues that the file names: steps, undo steps, and matches without wildcards.
std::vector<QueuePlan> plans_of_named_queues(const Config& config);

// `ack` sends the input on, so it cannot change the payload; `reply` always does.
bool goes_with(Advance advance, PayloadMode payload);

const char* show_payload_mode(PayloadMode mode);
const char* show_advance(Advance advance);

}  // namespace bellhop::config

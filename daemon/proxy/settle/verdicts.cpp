#include "daemon/proxy/settle/verdicts.h"

#include <utility>

#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/park.h"
#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/channel/run_tracking.h"
#include "proto/reply_codes.h"

namespace bellhop {

bool Verdicts::on_nack(Channel& channel, uint64_t tag, bool requeue, bool is_reject) {
  const Input* const input = channel.inputs.find(tag);
  if (input == nullptr || channel.tx) return false;
  lost_workers_.read_doors_refusal(channel);
  const config::QueuePlan& plan = *input->plan;
  const bool has_hopped = input->refused_hop != RefusedHop::no;
  if (input->copy) {
    if (has_hopped) topology_.on_refused_hop(input->plan);
    // After a refused hop the step's work is done, however the worker's library words its nack. An HTTP
    // client has no such library: its reject is meant.
    const bool is_retry = requeue || (has_hopped && state_.local == nullptr);
    if (is_retry && take_for_retry(channel, *input, is_reject && !has_hopped)) return true;
    const bool is_undos = !is_retry && (plan.may_start_undo || plan.is_undo_step);
    if (is_undos || (!requeue && plan.is_declared_with_dead_letters)) {
      retries_.take(channel, *input, {is_retry ? Verdict::dead_letter : Verdict::reject});
      return true;
    }
  }
  if (!requeue && channel.revoked.queue_of(tag) == nullptr) report_reject(state_, *input, {});
  return false;
}

bool Verdicts::take_for_retry(Channel& channel, const Input& input, bool may_precede_cancel) {
  if (input.refused_hop != RefusedHop::for_good) {
    // The HTTP door retries by bellhop.retry, and requeues only what is to cost no attempt.
    if (state_.local != nullptr || !topology_.has_retries(*input.plan)) return false;
    if (input.consumer != 0 && !channel.consumers.is_consuming(input.consumer))
      return lost_workers_.on_requeue_after_cancel(channel, input);
    if (input.consumer != 0 && may_precede_cancel) {
      lost_workers_.on_reject(channel, input);
      return true;
    }
  }
  retries_.take(channel, input, {});
  return true;
}

void Verdicts::requeue(Channel& channel, uint64_t tag) {
  channel.tags.give(tag, TagWindow::Owner::bellhop);
  proxy_acks_.requeue(channel, tag);
}

void Verdicts::on_ack(const Channel& channel, const Input& input) {
  clear_suspicion(state_.shared, input);
  if (input.run == nullptr || input.plan->step.empty() || input.run->hold.has_hopped() ||
      channel.revoked.queue_of(input.tag) != nullptr)
    return;
  const bool is_first = !input.run->is_last &&
                        state_.shared.acknowledged_steps.add(std::hash<std::string>{}(input.plan->queue));
  state_.events.report(event::AckedWithoutHop{input.run->is_last, is_first}, input,
                       place_in_run(state_, input));
}

void Verdicts::on_publish(Channel& channel, const PublishJob& job) {
  const std::string exchange(proto::decode_publish(job.method()).value().exchange);
  if (channel.tx) {
    return refusals_.refuse(channel, job, proto::reply::not_implemented,
                            "NOT_IMPLEMENTED - " + exchange + " cannot be used on a transactional channel",
                            true);
  }
  const Bytes fields = table_of(job.header());
  const uint64_t tag = input_tag_of(channel.tags, fields).value_or(0);
  if (tag == 0) {
    return refusals_.refuse(
        channel, job, proto::reply::precondition_failed,
        "PRECONDITION_FAILED - " + exchange +
            " needs the header bellhop-ack: set it to the delivery tag of an unacknowledged "
            "delivery of this channel, as an integer",
        true);
  }
  const Input* const input = channel.inputs.find(tag);
  if (input == nullptr || !input->copy || !input->plan->takes_verdicts()) {
    return refusals_.refuse(
        channel, job, proto::reply::precondition_failed,
        "PRECONDITION_FAILED - " + exchange +
            " works only on a queue with a rule under `queues`, or on the step of a pipeline "
            "with `retry`, `payload`, `undo` or `track`");
  }
  lost_workers_.read_doors_refusal(channel);
  if (input->refused_hop != RefusedHop::no) topology_.on_refused_hop(input->plan);
  const bool is_reject = tracker_.take_intent(channel) == PublishIntent::reject;
  const uint64_t client_tag = channel.confirm ? tracker_.take_local_tag(channel) : 0;
  Failure failure{exchange == retry_exchange ? Verdict::retry
                  : is_reject                ? Verdict::reject
                                             : Verdict::fail,
                  std::string(cut_text(header_text(fields, reason_header), error_reason_bytes_max))};
  if (client_tag != 0) {
    failure.done = [this, client_tag](Channel& alive, FailureOutcome outcome) {
      if (alive.end.is_local() || alive.end.is_broker_closing()) return;
      if (state_.local != nullptr)
        state_.local->report(alive.id, client_tag, Published::confirmed, 0, name_of(outcome));
      tracker_.settle_local(alive, client_tag, false);
    };
  }
  if (failure.verdict != Verdict::retry || input->refused_hop == RefusedHop::for_good ||
      topology_.has_retries(*input->plan))
    return retries_.take(channel, *input, std::move(failure));
  requeue(channel, tag);
  if (failure.done) failure.done(channel, FailureOutcome::requeued);
}

}  // namespace bellhop

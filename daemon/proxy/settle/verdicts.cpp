#include "daemon/proxy/settle/verdicts.h"

#include <utility>

#include "daemon/pipeline/header_edits.h"
#include "daemon/proxy/channel/named_input.h"
#include "proto/reply_codes.h"
#include "proto/stack_trace.h"

namespace bellhop {

void Verdicts::release(Channel& channel, const PublishJob& job) {
  const std::string exchange(proto::decode_publish(job.method()).value().exchange);
  if (channel.tx.is_selected()) {
    return refusals_.refuse(channel, job, proto::reply::not_implemented,
                            "NOT_IMPLEMENTED - " + exchange + " cannot be used on a transactional channel",
                            true);
  }
  const ParsedHeader header(job.header());
  const NamedInput named = input_named_by(state_, channels_, channel, header);
  report_match(state_, channel, job, named);
  if (named.rule == HopRule::gone || named.rule == HopRule::taken_by_sibling)
    return refusals_.refuse(channel, job, proto::reply::precondition_failed, NamedInput::gone_error);
  if (named.tag == 0) {
    return refusals_.refuse(
        channel, job, proto::reply::precondition_failed,
        "PRECONDITION_FAILED - " + exchange +
            " needs the header bellhop-ack: set it to the delivery tag of an unacknowledged "
            "delivery of this channel, as an integer",
        true);
  }
  const Input* const input = named.input;
  if (input == nullptr || !input->copy || !input->plan->takes_verdicts()) {
    return refusals_.refuse(
        channel, job, proto::reply::precondition_failed,
        "PRECONDITION_FAILED - " + exchange +
            " works only on a queue with a rule under `queues`, or on the step of a pipeline "
            "with `retry`, `payload`, `undo` or `track`");
  }
  Channel& holder = *named.channel;
  ignore_workers_settlement(named);
  lost_workers_.read_doors_refusal(holder);
  if (input->refused_hop() != RefusedHop::no) topology_.on_refused_hop(input->plan);
  const bool is_reject = tracker_.take_intent(channel) == PublishIntent::reject;
  const uint64_t client_tag = channel.confirm ? tracker_.take_local_tag(channel) : 0;
  Failure failure{exchange == retry_exchange ? Verdict::retry
                  : is_reject                ? Verdict::reject
                                             : Verdict::fail,
                  proto::shortened_reason(header_text(header.header_fields(), reason_header))};
  if (state_.client.has_leases && failure.reason == "timeout") failure.cause = RetryReason::timeout;
  if (client_tag != 0) {
    failure.done = [this, id = channel.id, generation = channel.generation,
                    client_tag](FailureOutcome outcome) {
      Channel* const alive = channels_.find(id, generation);
      if (alive == nullptr || alive->end.is_local() || alive->end.is_broker_closing()) return;
      if (state_.client.gets_reports) state_.local->report_fate(id, client_tag, outcome);
      tracker_.settle_local(*alive, client_tag, false);
    };
  }
  if (failure.verdict != Verdict::retry || input->refused_hop() == RefusedHop::for_good ||
      input->is_acked_early || topology_.has_retries(*input->plan))
    return replacements_.add_failure(holder, *input, std::move(failure));
  holder.move(*input, InputState::given_back);
  proxy_acks_.requeue(holder, named.tag);
  if (failure.done) failure.done(FailureOutcome::requeued);
}

}  // namespace bellhop

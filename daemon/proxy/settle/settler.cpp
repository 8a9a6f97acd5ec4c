#include "daemon/proxy/settle/settler.h"

#include <utility>

#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/park.h"
#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/channel/run_tracking.h"
#include "proto/reply_codes.h"

namespace bellhop {

namespace {

// Offers `take` each of the client's tags that `settle` covers. Returns what is left for the broker.
std::optional<proto::Settle> take_tags(const TagWindow& tags, proto::Settle settle, const auto& take) {
  if (!settle.multiple) {
    if (tags.owner(settle.delivery_tag) == TagWindow::Owner::client && take(settle.delivery_tag)) return {};
    return settle;
  }
  bool has_taken = false;
  uint64_t last_left = 0;
  for (const uint64_t tag : tags.covered_by_multiple(settle.delivery_tag)) {
    if (take(tag)) {
      has_taken = true;
    } else {
      last_left = tag;
    }
  }
  if (!has_taken) return settle;
  if (last_left == 0) return {};
  settle.delivery_tag = last_left;
  return settle;
}

}  // namespace

bool Settler::on_settle(Channel& channel, const proto::Frame& frame, uint32_t number) {
  using namespace proto;
  auto decoded = decode_settle(frame.payload);
  if (!decoded) return true;  // the broker says what is wrong with it
  Settle settle = decoded.value();
  // Inside a transaction an ack counts at its commit, and a rollback takes it back.
  TagWindow::Owner to = channel.tx ? TagWindow::Owner::in_tx : TagWindow::Owner::settled;
  channel.tx_dirty = channel.tx;
  const bool is_replied = !channel.replied.empty() &&
                          channel.replied.settle(settle.delivery_tag, settle.multiple) &&
                          channel.tags.owner(settle.delivery_tag) != TagWindow::Owner::client;
  if (is_replied) {
    if (!settle.multiple) return false;
    const std::vector<uint64_t> others = channel.tags.of_client_up_to(settle.delivery_tag);
    if (others.empty()) return false;
    settle.delivery_tag = others.back();
  }
  if (!channel.inputs.empty() && !channel.tx) {
    using Said = Resends::Said;
    const Said said = number == method::basic_ack ? Said::ack : settle.requeue ? Said::requeue : Said::reject;
    const auto left = take_tags(channel.tags, settle, [&](uint64_t tag) {
      if (const Input* const input = channel.inputs.find(tag);
          input != nullptr && resends_.defers(channel, *input, said))
        return true;
      return number == method::basic_ack
                 ? take_acked(channel, tag)
                 : take_nacked(channel, tag, settle.requeue, number == method::basic_reject);
    });
    if (!left) return false;
    settle = *left;
    remove_inputs(channel, settle, number == method::basic_ack);
  }
  // A standby may hold it back until the commit, when "all" would cover later deliveries too.
  if (channel.tx && state_.shared.spool != nullptr && settle.multiple && settle.delivery_tag == 0) {
    for (const uint64_t tag : channel.tags.unsettled()) {
      if (channel.tags.owner(tag) == TagWindow::Owner::client) settle.delivery_tag = tag;
    }
    if (settle.delivery_tag == 0) return false;
  } else if (channel.tags.is_plain() && !is_replied) {
    // A plain window means that bellhop took none of these tags.
    channel.tags.settle_plain(settle.delivery_tag, settle.multiple, to);
    return true;
  }
  TagWindow::Covered covered = channel.tags.settle(settle.delivery_tag, settle.multiple, to);
  if (!covered.ok) {
    closing_.close(channel, proto::reply::precondition_failed,
                   "PRECONDITION_FAILED - unknown delivery tag " + std::to_string(settle.delivery_tag),
                   number);
    return false;
  }
  Buffer& out = to_broker_.own(channel);
  for (const TagWindow::Piece& piece : covered.pieces) {
    if (number == method::basic_ack) {
      put_ack(out, channel.id, piece.tag, piece.multiple);
    } else if (number == method::basic_nack) {
      put_nack(out, channel.id, piece.tag, piece.multiple, settle.requeue);
    } else {
      put_reject(out, channel.id, piece.tag, settle.requeue);
    }
  }
  return false;
}

void Settler::pump() {
  while (const auto due = resends_.take_due()) {
    Channel& channel = *due->channel;
    Buffer raw;
    if (due->said == Resends::Said::ack) {
      proto::put_ack(raw, channel.id, due->tag, false);
    } else {
      proto::put_nack(raw, channel.id, due->tag, false, due->said == Resends::Said::requeue);
    }
    const proto::Frame frame = proto::whole_frame(raw);
    if (on_settle(channel, frame, proto::method_number(frame.payload))) put(to_broker_.own(channel), raw);
  }
}

// The worker acknowledges. True: that completes its step, or a reply will, and bellhop has taken the tag.
bool Settler::take_acked(Channel& channel, uint64_t tag) {
  const Input* const input = channel.inputs.find(tag);
  if (input == nullptr || input->plan->advance == config::Advance::publish || !input->copy) return false;
  if (input->plan->advance == config::Advance::ack) {
    retries_.take_hop(channel, *input, nullptr);
    return true;
  }
  // A hop without bellhop-ack has taken the reply's place.
  if (input->run != nullptr && input->run->hold.has_hopped() && input->refused_hop() == RefusedHop::no)
    return false;
  replies_.await(channel, *input);
  return true;
}

void Settler::remove_inputs(Channel& channel, const proto::Settle& settle, bool is_ack) {
  const auto remove = [&](uint64_t tag) {
    const Input* const input = channel.inputs.find(tag);
    if (input == nullptr) return;
    if (is_ack) note_plain_ack(channel, *input);
    channel.inputs.end_work(tag, state_.events);
    channel.inputs.remove(tag);
  };
  if (settle.multiple) {
    for (const uint64_t tag : channel.tags.covered_by_multiple(settle.delivery_tag)) remove(tag);
  } else if (channel.tags.owner(settle.delivery_tag) == TagWindow::Owner::client) {
    remove(settle.delivery_tag);
  }
}

// A nack or reject covers this tag of the client's. True: a rule applies, and bellhop has taken the tag.
bool Settler::take_nacked(Channel& channel, uint64_t tag, bool requeue, bool is_reject) {
  const Input* const input = channel.inputs.find(tag);
  if (input == nullptr) return false;
  lost_workers_.read_doors_refusal(channel);
  const config::QueuePlan& plan = *input->plan;
  const bool has_hopped = input->refused_hop() != RefusedHop::no;
  if (input->copy && (requeue || !plan.habits.retries_by_dead_letter)) {
    if (has_hopped) topology_.on_refused_hop(input->plan);
    // After a refused hop the step's work is done, however the worker's library words its nack. An HTTP
    // client has no such library: its reject is meant.
    const bool is_retry = requeue || (has_hopped && state_.local == nullptr);
    if (is_retry && take_for_retry(channel, *input, is_reject && !has_hopped)) return true;
    if (!requeue && !plan.unknown_step.empty()) {
      retries_.take(channel, *input, {Verdict::park});
      return true;
    }
    const bool is_undos = !is_retry && (plan.may_start_undo || plan.is_undo_step);
    if (is_undos ||
        (!requeue && (plan.is_declared_with_dead_letters || plan.is_existing_queue || plan.answers))) {
      retries_.take(channel, *input, {is_retry ? Verdict::dead_letter : Verdict::reject});
      return true;
    }
  }
  if (!requeue && channel.revoked.queue_of(tag) == nullptr) report_reject(state_, *input, {});
  return false;
}

bool Settler::take_for_retry(Channel& channel, const Input& input, bool may_precede_cancel) {
  if (input.refused_hop() != RefusedHop::for_good) {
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

void Settler::requeue(Channel& channel, uint64_t tag) {
  channel.tags.give(tag, TagWindow::Owner::bellhop);
  proxy_acks_.requeue(channel, tag);
}

// An ack that goes to the broker. Without a hop before it, it ends the input's run.
void Settler::note_plain_ack(const Channel& channel, const Input& input) {
  clear_suspicion(state_.shared, input);
  if (input.run == nullptr || input.plan->step.empty() || input.run->hold.has_hopped() ||
      channel.revoked.queue_of(input.tag) != nullptr)
    return;
  const bool is_first = !input.run->is_last &&
                        state_.shared.acknowledged_steps.add(std::hash<std::string>{}(input.plan->queue));
  state_.events.report(event::AckedWithoutHop{input.run->is_last, is_first}, input,
                       place_in_run(state_, input));
}

void Settler::on_verdict(Channel& channel, const PublishJob& job) {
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
  if (input->refused_hop() != RefusedHop::no) topology_.on_refused_hop(input->plan);
  const bool is_reject = tracker_.take_intent(channel) == PublishIntent::reject;
  const uint64_t client_tag = channel.confirm ? tracker_.take_local_tag(channel) : 0;
  Failure failure{exchange == retry_exchange ? Verdict::retry
                  : is_reject                ? Verdict::reject
                                             : Verdict::fail,
                  std::string(cut_text(header_text(fields, reason_header), error_reason_bytes_max))};
  if (state_.local != nullptr && failure.reason == "timeout") failure.cause = RetryReason::timeout;
  if (client_tag != 0) {
    failure.done = [this, client_tag](Channel& alive, FailureOutcome outcome) {
      if (alive.end.is_local() || alive.end.is_broker_closing()) return;
      if (state_.local != nullptr)
        state_.local->report(alive.id, client_tag, Published::confirmed, 0, name_of(outcome));
      tracker_.settle_local(alive, client_tag, false);
    };
  }
  if (failure.verdict != Verdict::retry || input->refused_hop() == RefusedHop::for_good ||
      topology_.has_retries(*input->plan))
    return retries_.take(channel, *input, std::move(failure));
  requeue(channel, tag);
  if (failure.done) failure.done(channel, FailureOutcome::requeued);
}

}  // namespace bellhop

#include "daemon/proxy/settle/replacement_queue.h"

#include <algorithm>
#include <set>
#include <utility>

#include "daemon/base/backoff.h"
#include "daemon/broker/reply_texts.h"
#include "daemon/log/trouble.h"
#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/channel/run_tracking.h"
#include "daemon/proxy/copies/claim_renewal.h"
#include "proto/reply_codes.h"

namespace bellhop {

namespace {

constexpr Backoff retry_backoff{100, 10000};
constexpr size_t lane_sending_max = 256;
constexpr uint64_t sending_bytes_max = uint64_t{4} << 20;
constexpr uint64_t batch_ms = 100, requeue_pause_ms = 1000;
constexpr uint64_t queue_start_ms = 2000, queue_start_pause_ms = 50;

std::string place_of(const Destination& to) {
  return to.exchange.empty() || to.exchange == dead_letters_exchange ? "queue '" + to.routing_key + "'"
                                                                     : "exchange '" + to.exchange + "'";
}

bool are_alike(const Failure& one, const Failure& other) {
  const auto is_bare = [](const Failure& each) {
    return each.reason.empty() && !each.marks_suspect && !each.is_unstored_reply && !each.done &&
           each.resend == nullptr;
  };
  return is_bare(one) && is_bare(other) && one.verdict == other.verdict && one.cause == other.cause;
}

}  // namespace

// One hop or copy, from its lane until the broker's answer.
struct ReplacementQueue::Sending : Hops::Hop {
  Sending(Lane& from, Input of, QuotaShare share)
      : lane(&from),
        round(from.round),
        entry(std::move(from.entries.front())),
        input(std::move(of)),
        quota(std::move(share)) {}

  Lane* lane;  // stays while it has any on their way
  uint64_t round;
  Entry entry;
  Input input;
  QuotaShare quota;
  HopInput taken;        // its `original` is the input's copy
  FailureFate disposal;  // of a copy
  bool has_ended = false;
};

ReplacementQueue::Lane& ReplacementQueue::lane_of(const std::string& queue, Target target,
                                                  uint32_t delay_ms) {
  if (const auto found = lanes_.find(std::tie(queue, target, delay_ms)); found != lanes_.end())
    return found->second;
  Lane& lane = lanes_[{queue, target, delay_ms}];
  lane.queue = queue;
  return lane;
}

void ReplacementQueue::add_failure(Channel& channel, const Input& input, Failure failure) {
  complete_failure(state_, topology_, channel, input, failure);
  const auto delay_ms = delay_of(input, failure);
  const Target target = delay_ms                              ? Target::wait
                        : failure.resend != nullptr           ? Target::resend
                        : failure.verdict == Verdict::requeue ? Target::requeue
                        : is_rejection(failure.verdict)       ? Target::rejected
                                                              : Target::end;
  add(channel, input, lane_of(input.plan->queue, target, delay_ms.value_or(0)), std::move(failure), nullptr);
  host_.wake_within(0);  // the turn's pump may be over, and a client that has ended brings no other
}

void ReplacementQueue::add_hop(Channel& channel, const Input& input, std::shared_ptr<Reply> reply) {
  add(channel, input, lane_of(input.plan->queue, Target::hop, 0), std::nullopt, std::move(reply));
}

void ReplacementQueue::add_refused_resend(Channel& channel, const Input& input, const std::string& why) {
  state_.events.report(event::ResendDropped{why}, input);
  if (topology_.has_retries(*input.plan))
    return add_failure(channel, input, {.reason = "resend refused: " + why});
  add_failure(channel, input, {.cause = RetryReason::hop_refused});  // requeued after a pause
}

void ReplacementQueue::add(Channel& channel, const Input& input, Lane& lane, std::optional<Failure>&& failure,
                           std::shared_ptr<Reply> reply) {
  BELLHOP_ASSERT(input.copy, "a delivery that is republished has a copy");
  channel.move(input, InputState::in_lane);
  channel.inputs.end_work(input.tag, state_.events, failure ? work_end_of(*failure) : WorkEnd::answered);
  clear_suspicion(state_.shared, input);
  std::shared_ptr<Batch> batch = lane.entries.empty() ? nullptr : lane.entries.back().batch;
  if (batch == nullptr || batch->generation != channel.generation || reply != nullptr ||
      batch->reply != nullptr || (failure && !are_alike(*failure, *batch->failure)) ||
      host_.now_ms() >= batch->began_ms + batch_ms) {
    MemoryLease memory(memory_, MemoryUse::publish, sizeof(Batch) + (failure ? failure->reason.size() : 0));
    batch = std::make_shared<Batch>(Batch{channel.id, channel.generation, host_.now_ms(), std::move(failure),
                                          std::move(reply), std::move(memory)});
  }
  if (!lane.is_held()) batch->pending = Pending(channel.failures);
  lane.entries.push_back({input.tag, std::move(batch)});
}

bool ReplacementQueue::is_settled() const {
  return !is_publishing() && std::all_of(lanes_.begin(), lanes_.end(), [](const auto& each) {
    return each.second.entries.empty() || each.second.is_held();
  });
}

void ReplacementQueue::add_waits(WaitAccount& account, const ClaimStore* store) {
  const auto add = [&](const Lane& lane, const Batch& batch, size_t count) {
    WaitSubject subject{batch.is_hop()                            ? WaitKind::hop
                        : batch.failure->verdict == Verdict::park ? WaitKind::park
                                                                  : WaitKind::retry,
                        lane.queue};
    if (lane.is_refused_by_store) subject.awaited = awaited_store(nullptr);
    if (store != nullptr && lane.refusal.empty() && (batch.is_hop() || state_.is_copying_payload))
      subject.awaited = awaited_store(store);
    account.add(subject, batch.began_ms, count, lane.refusal);
  };
  under_way_.for_each([&](const Sending& sending) {
    if (!sending.has_ended) add(*sending.lane, *sending.entry.batch, 1);
  });
  for (const auto& [key, lane] : lanes_) {
    // Only a refusal changes the order of a lane.
    const auto oldest = lane.refusals == 0
                            ? lane.entries.begin()
                            : std::ranges::min_element(
                                  lane.entries, {}, [](const Entry& each) { return each.batch->began_ms; });
    if (oldest != lane.entries.end()) add(lane, *oldest->batch, lane.entries.size());
  }
}

void ReplacementQueue::pump() {
  if (state_.ending) return;
  for (auto each = lanes_.begin(); each != lanes_.end();) {
    Lane& lane = each->second;
    pump(lane);
    // A healthy lane of hops stays, since its step will need it again.
    const bool is_over = (std::get<Target>(each->first) != Target::hop || lane.refusals != 0) &&
                         lane.entries.empty() && lane.sending == 0 && host_.now_ms() >= lane.again_at_ms;
    each = is_over ? lanes_.erase(each) : std::next(each);
  }
}

void ReplacementQueue::pump(Lane& lane) {
  if (lane.is_held() && state_.deliveries_stopped() && !lane.entries.empty()) hold(lane);
  while (!lane.entries.empty() && lane.sending < (lane.refusals == 0 ? lane_sending_max : 1) &&
         sending_bytes_ < sending_bytes_max) {
    if (host_.now_ms() < lane.again_at_ms) return host_.wake_within(lane.again_at_ms - host_.now_ms());
    const Input* const input = input_of(lane.entries.front());
    const Turn turn = input != nullptr ? turn_of(lane, *input) : Turn::requeue;
    if (turn == Turn::wait) return;
    if (turn == Turn::requeue) {
      pass_on(lane.entries.front(), FailureOutcome::requeued);
      lane.entries.pop_front();
      continue;
    }
    // The copy, its frames, and these once more in the outbox. A session may always send one.
    QuotaShare memory(state_.shared.parks, 3 * uint64_t{input->copy.size_bytes});
    if (!memory && is_publishing()) return;
    const auto sending = std::make_shared<Sending>(lane, *input, std::move(memory));
    under_way_.add(sending);
    lane.entries.pop_front();
    lane.sending++;
    sending_bytes_ += input->copy.size_bytes;
    copies_.load(sending->input.copy, [this, sending](Result<SharedAttempt> original) {
      on_loaded(sending, std::move(original));
    });
  }
}

// For the input at the front of the lane.
ReplacementQueue::Turn ReplacementQueue::turn_of(const Lane& lane, const Input& input) {
  const Batch& batch = *lane.entries.front().batch;
  // The second connection would not wait for what the first has asked about the pipeline's exchange.
  if (batch.is_hop() || batch.failure->verdict == Verdict::requeue)
    return exchanges_.know(input.plan->pipeline) ? Turn::send : Turn::wait;
  const Failure& failure = *batch.failure;
  if (!declare_destination(state_, topology_, input, failure)) return Turn::wait;
  if (failure.verdict == Verdict::retry && !topology_.has_retries(*input.plan)) {
    // A requeue comes back at once, and the step would run again without a pause while a store is away.
    const uint64_t due_ms = batch.began_ms + requeue_pause_ms;
    if (failure.cause != RetryReason::hop_refused || host_.now_ms() >= due_ms || state_.deliveries_stopped())
      return Turn::requeue;
    host_.wake_within(due_ms - host_.now_ms());
    return Turn::wait;
  }
  // On RabbitMQ 4 the renewal takes the first copy out for a moment, in which others could pass it.
  const auto delay_ms = delay_of(input, failure);
  return delay_ms > 0U && lane.sending != 0 && topology_.keeper().is_renewal_due(lane.queue, *delay_ms)
             ? Turn::wait
             : Turn::send;
}

// Null if the broker has the delivery back: after a close, a recover, or when it has cancelled the consumer.
// For a hop the republisher looks into that cancel, since the input may have gone with its queue.
const Input* ReplacementQueue::input_of(const Entry& entry) {
  const auto [channel, input] = channels_.find_input(entry.place());
  return input != nullptr && (entry.batch->is_hop() || input->is_acked_early ||
                              channel->revoked.queue_of(entry.tag) == nullptr)
             ? input
             : nullptr;
}

void ReplacementQueue::on_loaded(const std::shared_ptr<Sending>& sending, Result<SharedAttempt> original) {
  const Entry& entry = sending->entry;
  if (state_.ending) return end(*sending);
  if (input_of(entry) == nullptr) return requeue(*sending);
  if (!original) return set_aside(*sending, original.error());
  if (entry.batch->is_hop()) {
    hop_inputs_.begin_own(sending->taken, sending->input, std::move(original.value()),
                          entry.batch->reply == nullptr);
    return renewing_.empty() && !sending->taken.is_pending() ? send_hop(sending)
                                                             : renewing_.push_back(sending);
  }
  send_copy(sending, original.value());
}

void ReplacementQueue::send_copy(const std::shared_ptr<Sending>& sending, const SharedAttempt& attempt) {
  const Entry& entry = sending->entry;
  const Failure& failure = *entry.batch->failure;
  sending->taken.original = attempt;
  Disposal disposal = dispose(state_, topology_, sending->input, *attempt, failure);
  if (!disposal.copy) {
    const auto reject = [this, sending] {
      end(*sending);
      pass_on(sending->entry, FailureOutcome::rejected);
    };
    if (disposal.reason.empty()) return reject();  // its framework retries it
    return republisher_.notify_caller(entry.place(), attempt->header_payload,
                                      {FinalFailure::Outcome::rejected, disposal.reason}, reject);
  }
  if (!attempt->header.is_readable || !republisher_.write(*sending, *disposal.copy))
    return set_aside(*sending, unfit_copy_error(state_));
  if (!republisher_.is_available()) {
    return set_aside(
        *sending,
        "the broker allows one channel a connection, and the copy needs a second: raise its channel_max");
  }
  sending->disposal = static_cast<const FailureFate&>(disposal);
  sending->kind = failure.resend != nullptr ? Sending::Kind::own_hop : Sending::Kind::copy;
  sending->is_park = disposal.outcome == FailureOutcome::parked;
  sending->rejects_input = disposal.passes_reject;
  if (disposal.outcome != FailureOutcome::retried) sending->failure = disposal.reason;
  sending->where = disposal.outcome == FailureOutcome::retried  ? RunLocation::waiting
                   : disposal.outcome == FailureOutcome::undone ? RunLocation::being_undone
                                                                : RunLocation::kept;
  if (disposal.delay_ms != 0) {
    topology_.keeper().before_copy(sending->lane->queue, sending->disposal.delay_ms);
    sending->secure = [this, sending = sending.get()](Republisher::Secured secured) {
      // After a short delay the retry is back before the renewal's answer.
      if (!std::exchange(sending->entry.is_reported, true)) report_confirmed(*sending);
      topology_.keeper().after_copy(sending->lane->queue, sending->disposal.delay_ms, std::move(secured));
    };
  }
  sending->done = [this, &sent = *sending](const Republisher::Outcome& outcome) { on_answer(sent, outcome); };
  republisher_.begin(*channels_.find(entry.batch->channel), entry.tag, sending);
}

bool ReplacementQueue::send_renewed() {
  const size_t count = renewing_.size();
  std::set<uint16_t> held_channels;
  renewing_.remove_if([&](const std::shared_ptr<Sending>& each) {
    const auto& renewal = each->taken.renewal;
    if (renewal != nullptr && !renewal->is_stalled) held_channels.insert(each->entry.batch->channel);
    if (state_.ending || renewal != nullptr || held_channels.contains(each->entry.batch->channel))
      return false;
    send_hop(each);
    return true;
  });
  return renewing_.size() != count;
}

void ReplacementQueue::send_hop(const std::shared_ptr<Sending>& sending) {
  const Batch& batch = *sending->entry.batch;
  const Input* const input = input_of(sending->entry);
  if (input == nullptr) return requeue(*sending);
  if (batch.reply != nullptr) batch.reply->hops_maybe_queued++;
  sending->done = [this, &sent = *sending](const Republisher::Outcome& outcome) {
    hops_.end(sent, outcome);
    on_hop_answer(sent, outcome);
  };
  HopInput& taken = sending->taken;
  if (const auto refusal =
          hops_.release_own(*channels_.find(batch.channel), *input, taken, batch.reply.get(), sending))
    return on_hop_answer(*sending,
                         {{Republisher::Outcome::Kind::refused, refusal->code, refusal->text}, true});
  // The frames have the body now.
  taken.memory.end();
  taken.reserved = {};
  taken.fetched = Buffer();
  taken.snapshot.reset();
}

void ReplacementQueue::end(Sending& sending) {
  BELLHOP_ASSERT(sending.lane->sending != 0 && sending_bytes_ >= sending.input.copy.size_bytes,
                 "a copy that was sent ends once");
  sending.lane->sending--;
  sending_bytes_ -= sending.input.copy.size_bytes;
  sending.quota = {};
  sending.has_ended = true;
}

void ReplacementQueue::requeue(Sending& sending) {
  end(sending);
  pass_on(sending.entry, FailureOutcome::requeued);
}

void ReplacementQueue::on_answer(Sending& sending, const Republisher::Outcome& outcome) {
  using Kind = Republisher::Outcome::Kind;
  Lane& lane = *sending.lane;
  const bool is_of_this_round = sending.round == lane.round;
  if (outcome.is_confirmed()) {
    on_confirmed(sending);
    if (sending.disposal.delay_ms == 0) report_confirmed(sending);
    const Batch& batch = *sending.entry.batch;
    if (batch.failure->resend != nullptr) batch.failure->resend->is_confirmed = true;
    if (batch.failure->done) batch.failure->done(sending.disposal.outcome);
    return;
  }
  const std::string place = place_of(sending.to);
  if (sending.entry.batch->failure->resend != nullptr)
    return on_refused_resend(sending, place + " did not take it: " + outcome.text);
  if (outcome.kind == Kind::nacked) {
    if (wait_for_queue_start(sending)) return;
    if (lane.is_held()) republisher_.renew_channel();
    return on_refused(sending,
                      "the broker nacked the copy for " + place + ": a queue is full, perhaps by a policy");
  }
  const std::string refusal = topology_.refusal(lane.queue);
  if (sending.rejects_input && !state_.config().broker.is_topology_external &&
      (outcome.code == proto::reply::access_refused ||
       (outcome.kind == Kind::returned && says_access_refused(refusal)))) {
    state_.events.report(event::RejectNotKept{outcome.kind == Kind::returned ? refusal : outcome.text},
                         sending.input);
    topology_.doubt(lane.queue);
    end(sending);
    const Entry& entry = sending.entry;
    return republisher_.notify_caller(entry.place(), sending.taken.original->header_payload,
                                      {FinalFailure::Outcome::rejected, sending.disposal.reason},
                                      [this, entry] { pass_on(entry, FailureOutcome::rejected); });
  }
  const bool is_missing = outcome.kind == Kind::returned || outcome.code == proto::reply::not_found;
  if (is_missing && is_of_this_round) {
    if (lane.refusals == 0 && refusal.empty()) {
      if (sending.disposal.delay_ms != 0) {
        tell_wait_queue_gone(state_, lane.queue, place);
      } else {
        tell_trouble("destination gone", place,
                     "the queue for a failed message is gone, bellhop declares it again",
                     state_.who({{"queue", lane.queue}, {"destination", place}}));
      }
    }
    topology_.doubt(lane.queue);
  }
  on_refused(sending, place + " did not take the copy: " + outcome.text +
                          (refusal.empty() ? "" : "; bellhop cannot declare what is missing: " + refusal));
}

void ReplacementQueue::on_refused_resend(Sending& sending, const std::string& why) {
  end(sending);
  const Input* const input = input_of(sending.entry);
  if (input == nullptr) return pass_on(sending.entry, FailureOutcome::requeued);
  add_refused_resend(*channels_.find(sending.entry.batch->channel), *input, why);
}

void ReplacementQueue::on_confirmed(Sending& sending) {
  end(sending);
  Lane& lane = *sending.lane;
  lane.first_nack_ms.reset();
  lane.refusal.clear();
  lane.is_refused_by_store = false;
  if (sending.round != lane.round || std::exchange(lane.refusals, 0) <= 1) return;
  const bool is_hop = sending.entry.batch->is_hop();
  trouble_over(event::FailureHeld::trouble(is_hop), lane.queue,
               is_hop ? "the broker takes hops again" : "the broker takes copies again",
               {{"queue", lane.queue}});
}

void ReplacementQueue::on_hop_answer(Sending& sending, const Republisher::Outcome& outcome) {
  using Kind = Republisher::Outcome::Kind;
  if (Reply* const reply = sending.entry.batch->reply.get()) {
    if (outcome.no_queue_has_it) reply->hops_maybe_queued--;
    reply->is_confirmed = outcome.is_confirmed();
  }
  if (outcome.is_confirmed()) return on_confirmed(sending);
  Channel* const channel = channels_.find(sending.entry.batch->channel);
  const Input* const input = input_of(sending.entry);
  if (input == nullptr ||
      (outcome.code == proto::reply::precondition_failed && channel->revoked.queue_of(input->tag) != nullptr))
    return requeue(sending);
  // No broker would ever take it, so the attempt has failed.
  if (outcome.kind == Kind::refused && (outcome.code == proto::reply::precondition_failed ||
                                        outcome.code == proto::reply::content_too_large)) {
    end(sending);
    const Reply* const reply = sending.entry.batch->reply.get();
    const bool may_pass = reply != nullptr && reply->fell_back && says_too_large(outcome.text);
    channel->inputs.note_refused_hop(input->tag, may_pass ? RefusedHop::for_now : RefusedHop::for_good,
                                     outcome.text);
    return add_failure(*channel, *input, {});
  }
  // One try has used up its time, as when a store hangs. A second one would hold up the lane as long again.
  if (outcome.code == proto::reply::internal_error && !sending.lane->is_held() &&
      host_.now_ms() >= sending.entry.batch->began_ms + state_.config().hold_max_ms) {
    end(sending);
    return give_up(sending.entry);
  }
  if (sending.round == sending.lane->round) topology_.on_refused_hop(input->plan);
  if (outcome.kind == Kind::nacked && sending.lane->is_held()) republisher_.renew_channel();
  sending.lane->is_refused_by_store =
      outcome.kind == Kind::refused && outcome.code == proto::reply::internal_error;
  std::string why = outcome.text;
  if (outcome.kind != Kind::refused) {
    why = place_of(sending.to) + ", routing key '" + sending.to.routing_key + "': " +
          (outcome.kind == Kind::nacked ? "the broker nacked it, the next queue is full"
                                        : outcome.text + ", the next queue is missing or not bound");
  }
  on_refused(sending, why);
}

void ReplacementQueue::report_confirmed(const Sending& sending) {
  const Batch& batch = *sending.entry.batch;
  const config::QueuePlan& plan = *sending.input.plan;
  const Attempt& attempt = *sending.taken.original;
  const auto facts = [&] { return facts_of(batch.channel, attempt); };
  if (sending.is_park)
    return state_.events.report(
        event::Parked{event::Parked::delivery, batch.failure->parked_as, sending.disposal.reason,
                      sending.to.routing_key},
        facts, place_of_park(state_, &sending.input, attempt.header, sending.to.routing_key));
  RunPlace place;
  if (plan.is_tracked) place = place_in_run(state_, plan.pipeline, attempt.header, &sending.input);
  if (place && sending.disposal.outcome != FailureOutcome::retried) add_failed_store(state_, place);
  state_.events.report(event::Failed{plan, sending.disposal, sending.to.routing_key}, facts,
                       backdated(std::move(place), host_.now_ms() - batch.began_ms));
}

// A quorum queue nacks while another connection is still creating it. True: the nack does not count as a
// refusal, and the copy is sent again shortly.
bool ReplacementQueue::wait_for_queue_start(Sending& sending) {
  Lane& lane = *sending.lane;
  const FailureFate& disposal = sending.disposal;
  const bool may_be_starting =
      disposal.outcome == FailureOutcome::undone ||
      (disposal.delay_ms != 0 && topology_.keeper().is_renewal_due(lane.queue, disposal.delay_ms));
  if (!may_be_starting || lane.is_held()) return false;
  const uint64_t now_ms = host_.now_ms();
  if (!lane.first_nack_ms) lane.first_nack_ms = now_ms;
  if (now_ms >= *lane.first_nack_ms + queue_start_ms) return false;
  end(sending);
  lane.entries.push_front(sending.entry);
  lane.again_at_ms = now_ms + queue_start_pause_ms;
  host_.wake_within(queue_start_pause_ms);
  return true;
}

void ReplacementQueue::set_aside(Sending& sending, const std::string& why) {
  if (const auto& failure = sending.entry.batch->failure; failure && failure->resend != nullptr)
    return on_refused_resend(sending, why);
  Lane& unwritable = lane_of(sending.lane->queue, Target::unwritable, 0);
  std::exchange(sending.lane, &unwritable)->sending--;
  unwritable.sending++;
  unwritable.refusals = std::max(unwritable.refusals, 1U);
  sending.round = unwritable.round;
  on_refused(sending, why);
}

// It goes to the end of its lane, so that a message which is refused for its own sake lets the others pass.
void ReplacementQueue::on_refused(Sending& sending, const std::string& why) {
  end(sending);
  Lane& lane = *sending.lane;
  lane.entries.push_back(sending.entry);
  if (sending.round != lane.round) return;
  lane.round++;
  lane.refusals++;
  lane.refusal = why;
  lane.again_at_ms = host_.now_ms() + retry_backoff.wait_ms(lane.refusals, jitter_);
  if (!lane.is_held()) return host_.wake_within(0);
  const Batch& batch = *sending.entry.batch;
  MessageFacts facts = batch.is_hop() || sending.taken.original == nullptr
                           ? facts_of(sending.input)
                           : facts_of(batch.channel, *sending.taken.original);
  facts.channel = batch.channel;
  state_.events.report(event::FailureHeld{why, batch.is_hop()}, facts);
  hold(lane);
  host_.wake_within(lane.again_at_ms - host_.now_ms());
}

// Requeues what has waited long enough, and lets closes pass the rest.
void ReplacementQueue::hold(Lane& lane) {
  const uint64_t now_ms = host_.now_ms();
  std::erase_if(lane.entries, [&](const Entry& entry) {
    entry.batch->pending.end();
    const uint64_t give_up_at_ms = entry.batch->began_ms + state_.config().hold_max_ms;
    const Input* const input = input_of(entry);
    // The broker cannot give such an input back, so its copy turns to its own queue at once, and never gives
    // up.
    if (input != nullptr && input->is_acked_early) {
      if (!entry.batch->is_hop() && entry.batch->failure->verdict == Verdict::requeue) return false;
      pass_on(entry, FailureOutcome::requeued);
      return true;
    }
    // The close that passes it would count as one more delivery.
    const bool is_worn_out = input != nullptr && entry.batch->is_hop() && input->is_worn &&
                             channels_.find(entry.batch->channel)->have_consumers_ended;
    if (now_ms < give_up_at_ms && !state_.deliveries_stopped() && input != nullptr && !is_worn_out) {
      lane.again_at_ms = std::min(lane.again_at_ms, give_up_at_ms);
      return false;
    }
    give_up(entry);
    return true;
  });
}

void ReplacementQueue::give_up(const Entry& entry) {
  if (const Input* const input = input_of(entry)) {
    MessageFacts facts = facts_of(*input);
    facts.channel = entry.batch->channel;
    state_.events.report(event::FailureRequeued{*input->plan, entry.batch->is_hop()}, facts);
    // One requeue after another would look like a message that kills its sidecars.
    if (entry.batch->is_hop() && input->is_worn && !state_.is_draining())
      return add_failure(*channels_.find(entry.batch->channel), *input, fresh_copy());
  }
  pass_on(entry, FailureOutcome::requeued);
}

void ReplacementQueue::pass_on(const Entry& entry, FailureOutcome outcome) {
  const Batch& batch = *entry.batch;
  Channel* const channel = channels_.find(batch.channel, batch.generation);
  if (channel != nullptr && channel->tags.owner(entry.tag) == TagWindow::Owner::bellhop) {
    const Input* const input = input_of(entry);
    if (input != nullptr && input->is_acked_early) {
      add_failure(*channel, *input, {Verdict::requeue});
    } else if (outcome == FailureOutcome::rejected) {
      proxy_acks_.reject(*channel, entry.tag,
                         input != nullptr
                             ? report_reject(state_, *input, batch.failure->reason, false,
                                             topology_.seen_dead_letter_exchange(input->plan->queue))
                             : RunLocation::waiting);
    } else {
      proxy_acks_.requeue(*channel, entry.tag);
    }
  }
  if (batch.failure && batch.failure->done) batch.failure->done(outcome);
}

}  // namespace bellhop

#include "daemon/proxy/settle/hung_workers.h"

#include <algorithm>

#include "config/units.h"
#include "proto/reply_codes.h"

namespace bellhop {

namespace {

constexpr uint64_t check_ms_max = 1000, check_ms_min = 20, first_check_ms = 100;
// A delivery is seen as the oldest up to a tenth of its timeout late.
constexpr uint64_t checks_per_timeout = 10;

}  // namespace

void HungWorkers::pump() {
  std::erase_if(missed_, [this](const auto& each) {
    return state_.ending || channels_consuming(each.first) >= each.second.channel_count;
  });
  if (state_.ending) return;
  if (!close_text_.empty()) return close_connection_when_settled();
  if (memory_.copy_index_bytes() == 0 && oldest_.empty()) return;
  const uint64_t now_ms = host_.now_ms();
  // The clocks stand still while a worker's answer could not be read.
  if (const uint64_t passed_ms = now_ms - std::exchange(pumped_ms_, now_ms);
      passed_ms != 0 && !host_.reads_client()) {
    for (auto& [consumer, oldest] : oldest_) oldest.since_ms += passed_ms;
  }
  if (now_ms >= due_ms_ || memory_.copy_index_bytes() == 0) {
    for (Counter* const age : shown_) age->set(0);
    shown_.clear();
  }
  if (now_ms >= due_ms_) {
    due_ms_ = now_ms + check_ms_max;
    const OldestOfConsumers before = std::exchange(oldest_, {});
    for (Channel& channel : channels_.visit(ChannelGroup::with_inputs)) {
      if (channel.end.is_open() && !channel.have_consumers_ended) check_channel(channel, before);
    }
    if (oldest_.empty()) due_ms_ = now_ms + first_check_ms;
  }
  host_.wake_within(due_ms_ - now_ms);
}

void HungWorkers::check_channel(Channel& channel, const OldestOfConsumers& before) {
  const uint64_t now_ms = host_.now_ms();
  // The worker's answer may be waiting for a store or the broker, and then the clock starts anew.
  const bool awaits_transfer =
      state_.serves_queue() ? state_.local->is_transfer_pending(channel.id) : memory_.over_budget();
  const bool is_held_up = state_.is_blocked || awaits_transfer ||
                          (!channel.publishes.empty() && channel.in.stage == PublishAssembly::Stage::idle);
  std::shared_ptr<const config::QueuePlan> timed_out;
  bool has_consumer = false;
  channel.inputs.for_each([&](const Input& input) {
    const std::pair key{channel.generation, input.consumer};
    if (oldest_.contains(key) || !input.copy || input.awaits_eta(state_.meter.now_ms) ||
        channel.tags.owner(input.tag) != TagWindow::Owner::client)
      return;
    const auto known = before.find(key);
    const uint64_t since_ms =
        !is_held_up && !input.is_answer_under_way() && known != before.end() && known->second.tag == input.tag
            ? known->second.since_ms
            : now_ms;
    oldest_[key] = {input.tag, since_ms};
    show_age(input);
    const uint64_t timeout_ms = input.plan->timeout_ms;
    if (timeout_ms == 0 || channel.tx.is_selected()) return;
    if (now_ms < since_ms + timeout_ms) {
      due_ms_ = std::min(
          {due_ms_, since_ms + timeout_ms, now_ms + std::max(timeout_ms / checks_per_timeout, check_ms_min)});
      return;
    }
    if (timed_out == nullptr || timed_out->on_timeout == config::OnTimeout::close_channel)
      timed_out = input.plan;
    has_consumer = has_consumer || input.consumer != 0;
    // After a refusal for now the step is done, so no attempt counts. Without retries the close requeues it.
    if (input.refused_hop() != RefusedHop::for_now) {
      replacements_.add_failure(channel, input, {.reason = "timeout", .cause = RetryReason::timeout});
    } else if (!input.plan->retry_ms.empty()) {
      replacements_.add_failure(channel, input, {});
    }
  });
  if (timed_out != nullptr) close(channel, *timed_out, has_consumer);
}

void HungWorkers::close(Channel& channel, const config::QueuePlan& plan, bool has_consumer) {
  const std::string text = "delivery acknowledgement on channel " + std::to_string(channel.id) +
                           " timed out: bellhop's `timeout` is " + config::show_time(plan.timeout_ms) +
                           " for queue '" + plan.queue + "'";
  if (plan.on_timeout == config::OnTimeout::close_connection && !state_.client.shares_connection) {
    close_text_ = "CONNECTION_FORCED - " + text;
    state_.is_close_decided = true;
    return host_.wake_within(0);
  }
  if (has_consumer) missed_.try_emplace(plan.queue, plan.queue, channels_consuming(plan.queue));
  closing_.close(channel, proto::reply::precondition_failed, "PRECONDITION_FAILED - " + text);
}

// As a channel's close does, it waits for the copies, so that their inputs are acknowledged and not requeued.
// The channel stays open meanwhile, since a library might not recover a closed one.
void HungWorkers::close_connection_when_settled() {
  const bool is_busy = channels_.any([this](const Channel& channel) {
    return channel.awaits_republishes() || closing_.is_settling(channel);
  });
  if (is_busy && closing_.may_wait_on(close_until_ms_)) return host_.wake_within(check_ms_min);
  host_.close_connection(proto::reply::connection_forced, close_text_);
}

size_t HungWorkers::channels_consuming(const std::string& queue) const {
  const auto is_of_queue = [&queue](const Consumer& each) { return each.queue == queue; };
  size_t count = 0;
  for (const Channel& channel : channels_.read(ChannelGroup::all)) {
    if (channel.end.is_open() && channel.consumers.find_if(is_of_queue) != nullptr) count++;
  }
  return count;
}

void HungWorkers::show_age(const Input& input) {
  if (input.plan->step.empty()) return;
  Counter& age = state_.meter.oldest_unsettled_ms(input.plan->pipeline, input.plan->step);
  age.set(std::max<uint64_t>({age.value(), state_.meter.now_ms - input.arrived_ms, 1}));
  shown_.push_back(&age);
}

}  // namespace bellhop

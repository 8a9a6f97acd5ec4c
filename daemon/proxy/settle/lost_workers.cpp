#include "daemon/proxy/settle/lost_workers.h"

#include <algorithm>
#include <set>
#include <utility>

#include "daemon/log/trouble.h"

namespace bellhop {

namespace {

// A long burst of rejects arrives in several reads, so each one extends the wait, up to this.
constexpr uint64_t rejects_wait_ms_max = 1000;
constexpr size_t witnesses_max = 1024, ended_consumers_max = 64;
constexpr size_t older_inputs_max = 4096;  // that are searched for each requeue

bool is_with_worker(const Channel& channel, const Input& input) {
  return channel.tags.owner(input.tag) == TagWindow::Owner::client;
}

}  // namespace

void LostWorkers::on_reject(Channel& channel, const Input& input) {
  BELLHOP_ASSERT(input.consumer != 0, "only a consumer's reject waits for a cancel");
  channel.tags.give(input.tag, TagWindow::Owner::bellhop);
  const uint64_t now_ms = host_.now_ms();
  const auto [found, is_new] = rejects_.try_emplace(channel.generation);
  Rejects& rejects = found->second;
  if (is_new) rejects = {channel.id, {}, now_ms, 0, Pending(channel.failures)};
  rejects.tags.push_back(input.tag);
  rejects.due_ms = std::min(now_ms + cancel_wait_ms, rejects.began_ms + rejects_wait_ms_max);
}

// No cancel has followed them.
void LostWorkers::count_rejects(Channel& channel) {
  const auto rejects = rejects_.extract(channel.generation);
  if (!rejects) return;
  for (const uint64_t tag : rejects.mapped().tags) {
    if (const Input* const input = channel.inputs.find(tag)) fail(channel, *input, {});
  }
}

void LostWorkers::on_cancel(Channel& channel, uint32_t consumer) {
  channel.one_at_a_time.clear();
  const auto found = rejects_.find(channel.generation);
  if (found == rejects_.end()) return;
  std::set<uint64_t> tags;
  std::erase_if(found->second.tags, [&](uint64_t tag) {
    const Input* const input = channel.inputs.find(tag);
    return input != nullptr && input->consumer == consumer && tags.insert(tag).second;
  });
  if (found->second.tags.empty()) rejects_.erase(found);
  for (const uint64_t tag : tags) channel.tags.give(tag, TagWindow::Owner::client);
  for (const uint64_t tag : tags) {
    if (on_requeue_after_cancel(channel, *channel.inputs.find(tag))) continue;
    channel.tags.give(tag, TagWindow::Owner::bellhop);
    proxy_acks_.requeue(channel, tag);
  }
}

bool LostWorkers::on_requeue_after_cancel(Channel& channel, const Input& input) {
  if (accuse_if_oldest(channel, input)) return true;
  if (state_.broker_version.first != 3 || !input.plan->counts_crashes()) return false;
  channel.tags.give(input.tag, TagWindow::Owner::bellhop);
  requeues_.push_back({{channel.id, channel.generation, input.tag}, host_.now_ms() + close_wait_ms});
  host_.wake_within(close_wait_ms);
  return true;
}

void LostWorkers::send_due_requeues() {
  for (; !requeues_.empty(); requeues_.pop_front()) {
    const Requeue& first = requeues_.front();
    const auto [channel, input] = channels_.find_input(first.input);
    if (input == nullptr || !channel->end.is_open()) continue;
    if (host_.now_ms() < first.due_ms) return host_.wake_within(first.due_ms - host_.now_ms());
    proxy_acks_.requeue(*channel, input->tag);
  }
}

bool LostWorkers::accuse_if_oldest(Channel& channel, const Input& input) {
  if (has_ended(channel, input.consumer)) return false;
  const Input* const oldest = channel.inputs.find_oldest(older_inputs_max, [&](const Input& each) {
    return each.consumer == input.consumer && is_with_worker(channel, each) &&
           !each.awaits_eta(state_.meter.now_ms);
  });
  return oldest == &input && is_first_end_of(channel, input.consumer) && accuse(channel, input);
}

bool LostWorkers::has_ended(const Channel& channel, uint32_t consumer) {
  return std::ranges::find(channel.ended_consumers, consumer) != channel.ended_consumers.end();
}

// A consumer has one suspect, however it gives its deliveries back.
bool LostWorkers::is_first_end_of(Channel& channel, uint32_t consumer) {
  std::vector<uint32_t>& ended = channel.ended_consumers;
  if (has_ended(channel, consumer)) return false;
  if (ended.size() == ended_consumers_max) ended.erase(ended.begin());
  ended.push_back(consumer);
  return true;
}

void LostWorkers::read_doors_refusal(Channel& channel) const {
  if (state_.local == nullptr || !state_.local->take_lease_event(channel.id, LeaseEvent::result_too_large))
    return;
  // A lease's channel has one delivery.
  channel.inputs.for_each([&channel](const Input& input) {
    channel.inputs.note_refused_hop(input.tag, RefusedHop::for_good,
                                    "the result is larger than limits.message_bytes");
  });
}

void LostWorkers::on_channel_end(Channel& channel, bool is_clients_doing) {
  const bool is_first_call = !std::exchange(channel.have_consumers_ended, true);
  if (channel.tx || (!is_first_call && !channel.inputs.has_refusals())) return;
  count_rejects(channel);
  read_doors_refusal(channel);
  // A get has no consumer. Only the HTTP door knows when the client of one is lost.
  const bool has_lease_expired =
      state_.local != nullptr && state_.local->take_lease_event(channel.id, LeaseEvent::expired);
  std::set<uint32_t> seen;
  channel.inputs.for_each([&](const Input& input) {
    if (!is_with_worker(channel, input)) return;
    const bool is_oldest = !input.awaits_eta(state_.meter.now_ms) && seen.insert(input.consumer).second;
    if (input.copy && input.refused_hop() == RefusedHop::for_good) return fail(channel, input, {});
    // An HTTP client that gives a message back again and again has not died of it.
    if (is_first_call && input.consumer == 0 && input.is_worn && !has_lease_expired && !state_.is_draining)
      return fail(channel, input, fresh_copy());
    if (is_first_call && is_oldest && is_clients_doing &&
        (input.consumer == 0 ? has_lease_expired : is_first_end_of(channel, input.consumer)))
      accuse(channel, input);
  });
}

void LostWorkers::on_broker_timeout(const Channel& channel, std::optional<uint32_t> consumer) const {
  const Input* const oldest = channel.inputs.find_oldest(older_inputs_max, [&](const Input& each) {
    return consumer ? each.consumer == *consumer : channel.tags.is_oldest(each.tag);
  });
  // A task with an eta has spent some of that time waiting.
  if (oldest != nullptr && is_with_worker(channel, *oldest) && oldest->plan->counts_crashes() &&
      oldest->eta_in_ms == 0 && oldest->refused_hop() == RefusedHop::no && !oldest->is_answer_under_way() &&
      channel.publishes.empty() && !state_.is_blocked)
    state_.shared.timed_out.add(oldest->identity);
}

void LostWorkers::on_client_end() {
  has_client_ended_ = true;
  pump();
}

// True: its tag is taken. A worker may give up over a hop that was refused for now, which is not the
// message's fault.
bool LostWorkers::accuse(Channel& channel, const Input& suspect) {
  const config::QueuePlan& plan = *suspect.plan;
  if (!suspect.copy || !plan.counts_crashes() || suspect.refused_hop() != RefusedHop::no ||
      state_.is_draining || channel.revoked.queue_of(suspect.tag) != nullptr || !topology_.has_retries(plan))
    return false;
  Shared& shared = state_.shared;
  if (!suspect.is_redelivered || !shared.suspects.has(suspect.identity)) {
    // A job that exits after one message always leaves its second delivery behind.
    const bool may_be_unseen = suspect.consumer != 0 && suspect.tag == 2;
    if (may_be_unseen || (!suspect.is_redelivered && !suspect.is_marked)) {
      shared.suspects.add(suspect.identity);
      return false;
    }
    if (!suspect.is_marked) {
      fail(channel, suspect, {.cause = RetryReason::redelivered, .marks_suspect = true});
      shared.suspects.add(suspect.identity);  // a full queue may refuse the copy
      return true;
    }
  }
  size_t witnesses = 0;
  channel.inputs.for_each([&](const Input& each) {
    if (each.consumer == suspect.consumer && is_with_worker(channel, each) && witnesses++ < witnesses_max)
      shared.witnesses.add(each.identity);
  });
  fail(channel, suspect, {.reason = "worker lost", .cause = RetryReason::worker_lost});
  return true;
}

void LostWorkers::fail(Channel& channel, const Input& input, Failure failure) {
  retries_.take(channel, input, std::move(failure));
  host_.wake_within(0);  // the turn's pump may be over, and a client that has ended brings no other
}

void LostWorkers::pump() {
  send_due_requeues();
  for (auto next = rejects_.begin(); next != rejects_.end();) {
    const auto each = next++;
    Channel* const channel = channels_.find(each->second.channel, each->first);
    if (channel == nullptr) {
      rejects_.erase(each);
    } else if (host_.now_ms() >= each->second.due_ms) {
      count_rejects(*channel);
    } else {
      host_.wake_within(each->second.due_ms - host_.now_ms());
    }
  }
  if (!has_client_ended_) return;
  for (const auto& channel : channels_.all()) {
    if (channel != nullptr && channel->end.is_open() && channel->publishes.empty())
      on_channel_end(*channel, true);
  }
}

}  // namespace bellhop

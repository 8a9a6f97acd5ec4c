#include "daemon/proxy/publish/publish_pump.h"

#include <algorithm>
#include <utility>

#include "daemon/proxy/channel/dropped_publishes.h"
#include "daemon/proxy/channel/invariants.h"
#include "daemon/proxy/channel/named_input.h"
#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/copies/hop_input.h"
#include "daemon/proxy/publish/late_publishes.h"
#include "daemon/proxy/waits/channel_waits.h"
#include "proto/method.h"
#include "proto/questions.h"
#include "proto/reply_codes.h"

namespace bellhop {

namespace {

using Kind = PublishQueue::Entry::Kind;

bool adds_topology(uint32_t number) {
  using namespace proto::method;
  return number == exchange_declare || number == exchange_bind || number == queue_declare ||
         number == queue_bind;
}

bool is_ready_publish(const PublishQueue::Entry& entry) {
  const PublishJob* const job = entry.job.get();
  return entry.is_publish() && (job == nullptr || (job->is_done && !job->refusal && !job->is_result()));
}

}  // namespace

WaitReason PublishPump::wait_of_method(Channel& channel, Bytes method) {
  // A reply's confirm goes before the answer to a close.
  if ((replies_.has_ends() && proto::method_number(method) == proto::method::channel_close) ||
      methods_.holds(channel, method))
    return WaitReason::settlements;
  return gets_.holds(channel, method) ? WaitReason::get : WaitReason::none;
}

// All reasons for which the front of a channel's queue cannot be released.
WaitReason PublishPump::wait_of_front(Channel& channel, const PublishQueue::Entry& front) {
  if (front.kind == Kind::job) {
    if (const WaitReason wait = wait_of(channel, *front.job); wait != WaitReason::none) return wait;
    return resends_.wait_of(front.job);
  }
  if (front.kind == Kind::get) return gets_.holds_all(channel) ? WaitReason::get : WaitReason::none;
  if (front.kind != Kind::method) return WaitReason::none;
  if (channel.end.flush() == nullptr)
    return wait_of_method(channel, proto::whole_frame(front.frames).payload);
  // The close is the answer to a last request: any other would tell the client that all went well.
  const bool is_held =
      !is_settlement(front.method_number()) && (front.changes_mode() || !channel.publishes.has_publishes());
  return is_held ? WaitReason::flush : WaitReason::none;
}

void PublishPump::note_wait(Channel& channel, WaitReason reason) const {
  const PublishJob* const job = reason != WaitReason::none ? channel.publishes.front().job.get() : nullptr;
  if (job == nullptr) return channel.publish_wait.set(reason, state_.meter.now_ms);
  channel.publish_wait = {reason, job->is_result() ? job->last_piece_ms : job->mark.began_ms};
}

void PublishPump::method(Channel& channel, const proto::Frame& frame) {
  if (channel.publishes.empty() && channel.end.flush() == nullptr &&
      wait_of_method(channel, frame.payload) == WaitReason::none) {
    methods_.apply(channel, frame, true);
    return;
  }
  PublishQueue::Entry entry;
  entry.frames.assign(frame.raw.begin(), frame.raw.end());
  channel.publishes.push(std::move(entry));
}

bool PublishPump::pump() {
  if (is_idle()) return false;
  bool has_released = false;
  // What is released may close a channel; it opens and forgets none.
  for (Channel& channel : channels_.visit(ChannelGroup::active)) {
    if (pump(channel)) has_released = true;
  }
  return has_released;
}

// For channel/unread_bursts.h. The results of an unsettled job come again by themselves. With a spool, the
// standby decides what reaches the broker.
bool PublishPump::begin_burst(Channel& channel) {
  constexpr uint32_t waited_ms_min = 50, publishes_min = 3;
  const auto& entries = channel.publishes.entries();
  const PublishJob* const job = entries.front().job.get();
  if (job == nullptr || !LatePublishes::serves(channel) || entries.size() < publishes_min ||
      state_.meter.now_ms - job->mark.began_ms < waited_ms_min || channel.tags.client_unsettled() != 0 ||
      state_.shared.spool != nullptr || !state_.client.has_channel_flow || !host_.reads_broker() ||
      !std::all_of(entries.begin(), std::next(entries.begin(), publishes_min), is_ready_publish))
    return false;
  proto::put_flow_active(to_broker_.tail(), proto::method::channel_flow, channel.id);
  channel.awaited.expect_flow(AwaitedAnswers::Flow::Kind::burst);
  channel.unread.begin();
  return true;
}

bool PublishPump::pump(Channel& channel) {
  if (state_.outlives_broker) return false;
  auto goes_on = [&] { return !state_.ending && (channel.end.is_open() || channel.end.is_client_closing()); };
  bool has_released = false, is_in_burst = false;
  while (!channel.publishes.empty() && goes_on()) {
    jobs_.give_up_if_due(channel);
    note_wait(channel, wait_of_front(channel, channel.publishes.front()));
    if (channel.publish_wait.is_waiting()) break;
    has_released = true;
    is_in_burst = is_in_burst || begin_burst(channel);
    PublishQueue::Entry entry = channel.publishes.pop_front();
    if (state_.broker_version.first == 3 && !channel.confirm && !channel.tx.is_selected() &&
        (entry.kind == Kind::publish || entry.kind == Kind::job))
      channel.released.add(host_.now_ms());
    switch (entry.kind) {
      case Kind::publish:
        to_broker_.append(entry.frames);
        if (is_in_burst && !channel.is_half_sent())
          channel.unread.add(entry.frames, entry.record.mark.began_ms, channel.published + 1);
        writer_.book(channel, std::move(entry.record));
        break;
      case Kind::method:
        is_in_burst = false;  // what follows may depend on it
        if (channel.end.flush() == nullptr || adds_topology(entry.method_number()))
          methods_.apply(channel, proto::whole_frame(entry.frames), false);
        break;
      case Kind::job:
        release_job(channel, *entry.job, is_in_burst);
        break;
      case Kind::get:
        gets_.end_hold(channel);
        break;
    }
  }
  return has_released;
}

bool settles_input(const SessionState& state, const Channels& channels, Channel& channel,
                   const PublishJob& job) {
  if (job.kind != PublishJob::Kind::hop) return job.kind != PublishJob::Kind::message;
  return (job.running != nullptr && job.running->has_input()) ||
         input_named_by(state, channels, channel, ParsedHeader(job.header())).tag != 0;
}

void PublishPump::release_job(Channel& channel, PublishJob& job, bool is_in_burst) {
  if constexpr (is_development_build) assert_job(job);
  job.end_transfer();
  if (channel.end.flush() != nullptr && !channel.confirm && settles_input(state_, channels_, channel, job)) {
    channel.publishes.ledger.add_dropped();
    return report_dropped(state_, DropCause::closed, facts_of(channel.id, job), job.mark);
  }
  if (job.refusal && job.kind != PublishJob::Kind::reply && !job.is_failure_copy()) {
    channel.publishes.ledger.add_refused();
    return refusals_.refuse(channel, job);
  }
  if (job.kind != PublishJob::Kind::message) channel.publishes.ledger.add_taken();
  switch (job.kind) {
    case PublishJob::Kind::message:
      return send_message(channel, job, is_in_burst);
    case PublishJob::Kind::hop:
      if (!channel.tx.is_selected()) return hops_.release(channel, job);
      return refusals_.refuse(channel, job, proto::reply::not_implemented,
                              "NOT_IMPLEMENTED - bellhop.next cannot be used on a transactional channel",
                              true);
    case PublishJob::Kind::reply:
      if (job.refusal && !channel.confirm)
        report_dropped_refusal(state_, job.refusal->text, facts_of(channel.id, job));
      return replies_.release(channel, job);
    case PublishJob::Kind::verdict:
      return verdicts_.release(channel, job);
    case PublishJob::Kind::failure_copy:
    case PublishJob::Kind::resent_copy:
      return resends_.release_failure_copy(channel, job);
  }
}

void PublishPump::send_message(Channel& channel, PublishJob& job, bool is_in_burst) {
  PublishRecord record;
  Buffer& out = to_broker_.tail();
  const size_t begin = out.size();
  if (!writer_.write_job(channel, job, out, record)) {
    channel.publishes.ledger.add_refused();
    return refusals_.refuse(channel, job);
  }
  if (is_in_burst) channel.unread.add(Bytes(out).subspan(begin), job.mark.began_ms, channel.published + 1);
  if (!channel.tx.is_selected()) job.stored.sent();
  if (record.sent != nullptr) record.sent->stored = std::move(job.stored);
  writer_.book(channel, std::move(record));
}

}  // namespace bellhop

#include "daemon/proxy/publish/publish_pump.h"

#include <utility>

#include "daemon/proxy/channel/dropped_publishes.h"
#include "daemon/proxy/channel/named_input.h"
#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/hop_input.h"
#include "proto/method.h"
#include "proto/reply_codes.h"

namespace bellhop {

namespace {

using Kind = PublishQueue::Entry::Kind;

bool adds_topology(uint32_t number) {
  using namespace proto::method;
  return number == exchange_declare || number == exchange_bind || number == queue_declare ||
         number == queue_bind;
}

}  // namespace

bool PublishPump::waits(Channel& channel, Bytes method) {
  // A reply's confirm goes before the answer to a close.
  return (replies_.has_ends() && proto::method_number(method) == proto::method::channel_close) ||
         methods_.holds(channel, method) || gets_.holds(channel, method);
}

bool PublishPump::waits(Channel& channel, const PublishQueue::Entry& front) {
  if (front.kind == Kind::job)
    return !front.job->is_done || (front.job->input != nullptr && front.job->input->is_pending()) ||
           resends_.is_comparing(front.job);
  if (front.kind == Kind::get) return gets_.holds_all(channel);
  if (front.kind != Kind::method) return false;
  if (channel.end.flush() == nullptr) return waits(channel, proto::whole_frame(front.frames).payload);
  // The close is the answer to a last request: any other would tell the client that all went well.
  return !is_settlement(front.method_number()) &&
         (front.changes_mode() || !channel.publishes.has_publishes());
}

void PublishPump::method(Channel& channel, const proto::Frame& frame) {
  if (channel.publishes.empty() && channel.end.flush() == nullptr && !waits(channel, frame.payload)) {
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
  for (const auto& channel : channels_.all()) {
    if (channel != nullptr && pump(*channel)) has_released = true;
  }
  return has_released;
}

bool PublishPump::pump(Channel& channel) {
  if (state_.outlives_broker) return false;
  auto goes_on = [&] { return !state_.ending && (channel.end.is_open() || channel.end.is_client_closing()); };
  bool has_released = false;
  while (!channel.publishes.empty() && goes_on()) {
    jobs_.give_up_if_due(channel);
    if (waits(channel, channel.publishes.front())) break;
    has_released = true;
    PublishQueue::Entry entry = channel.publishes.pop_front();
    if (state_.broker_version.first == 3 && !channel.confirm && !channel.tx &&
        (entry.kind == Kind::publish || entry.kind == Kind::job))
      channel.released.add(host_.now_ms());
    switch (entry.kind) {
      case Kind::publish:
        to_broker_.append(entry.frames);
        writer_.book(channel, std::move(entry.record));
        break;
      case Kind::method:
        if (channel.end.flush() == nullptr || adds_topology(entry.method_number()))
          methods_.apply(channel, proto::whole_frame(entry.frames), false);
        break;
      case Kind::job:
        release_job(channel, *entry.job);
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
  if (job.is_verdict || job.reply != nullptr || job.failure_copy != nullptr) return true;
  return job.hop && ((job.running != nullptr && job.running->has_input()) ||
                     input_named_by(state, channels, channel, ParsedHeader(job.header())).tag != 0);
}

void PublishPump::release_job(Channel& channel, PublishJob& job) {
  job.end_transfer();
  if (channel.end.flush() != nullptr && !channel.confirm && settles_input(state_, channels_, channel, job))
    return report_dropped(state_, DropCause::closed, facts_of(channel.id, job), job.mark);
  if (job.failure_copy != nullptr) return resends_.release_failure_copy(channel, job);
  if (job.reply != nullptr && job.refused_code != 0 && !channel.confirm)
    report_dropped(state_, DropCause::refused, facts_of(channel.id, job));
  if (job.reply != nullptr) return replies_.release(channel, job);
  if (job.refused_code != 0) {
    refusals_.refuse(channel, job, job.refused_code, job.refused_text, job.refusal_closes);
    return;
  }
  if (job.is_verdict) return verdicts_.release(channel, job);
  if (job.hop) {
    if (channel.tx) {
      refusals_.refuse(channel, job, proto::reply::not_implemented,
                       "NOT_IMPLEMENTED - bellhop.next cannot be used on a transactional channel", true);
      return;
    }
    hops_.release(channel, job);
    return;
  }
  PublishRecord record;
  if (!writer_.write_job(channel, job, to_broker_.tail(), record))
    return refusals_.refuse(channel, job, job.refused_code, job.refused_text);
  if (!channel.tx) job.stored.sent();
  if (record.sent != nullptr) record.sent->stored = std::move(job.stored);
  writer_.book(channel, std::move(record));
}

}  // namespace bellhop

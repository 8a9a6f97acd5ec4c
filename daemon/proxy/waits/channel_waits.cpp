#include "daemon/proxy/waits/channel_waits.h"

#include <algorithm>

#include "daemon/proxy/copies/claim_renewal.h"
#include "daemon/proxy/copies/hop_input.h"

namespace bellhop {

namespace {

void add_upload_wait(WaitAccount& account, const Channel& channel) {
  const PublishJob* const job =
      channel.publishes.empty() ? nullptr : channel.publishes.entries().front().job.get();
  if (job == nullptr) return;
  const WaitReason reason = wait_of(channel, *job);
  if (reason != WaitReason::upload && reason != WaitReason::renewal) return;
  const WaitSubject subject{
      job->is_result() ? WaitKind::hop : WaitKind::publish,
      {},
      awaited_store(reason == WaitReason::upload ? job->store.get() : job->input->renewal->store())};
  account.add(subject, job->last_piece_ms, channel.publishes.publishes());
  account.note_channel(subject, channel.id);
}

bool is_shown_as_held(const DeliveryQueue::Entry& delivery) {
  return delivery->hold() != nullptr && delivery->hold()->shown.held.is_active();
}

void add_delivery_wait(WaitAccount& account, const DeliveryQueue& queue) {
  if (queue.empty() || !is_shown_as_held(queue.front())) return;
  const Delivery& held = *queue.front();
  const Hold& hold = *held.hold();
  // Several stores may have been asked. The reason names the one that failed.
  const Awaited::Kind awaited = held.awaited_step() != nullptr ? Awaited::Kind::step
                                : hold.lacks_identity          ? Awaited::Kind::identity
                                                               : Awaited::Kind::store;
  const uint64_t count = queue.size() - queue.notices();
  const uint64_t behind = account.is_long(hold.shown.since_ms)
                              ? count - static_cast<uint64_t>(std::ranges::count_if(queue, is_shown_as_held))
                              : 0;
  const WaitSubject subject{WaitKind::delivery, held.queue(), {awaited}};
  account.add(subject, hold.shown.since_ms, count, hold.unavailable, behind);
  account.note_channel(subject, held.channel());
  if (awaited == Awaited::Kind::store) account.note_store(subject, held.claim()->store_name());
}

}  // namespace

WaitReason wait_of(const Channel& channel, const PublishJob& job) {
  const bool is_arriving = &job == channel.in.job.get();
  // An upload that is still arriving, and whose pieces the store has all taken, waits for the client.
  if (job.upload != nullptr && (!is_arriving || job.memory.bytes() != 0))
    return job.is_local() ? WaitReason::spool_flush : WaitReason::upload;
  if (job.input != nullptr && job.input->renewal != nullptr) return WaitReason::renewal;
  if (!job.is_done) return is_arriving ? WaitReason::arriving : job.spare_wait;
  return job.input != nullptr && job.input->is_loading ? WaitReason::scratch_file : WaitReason::none;
}

void add_store_waits(WaitAccount& account, const Channel& channel) {
  add_upload_wait(account, channel);
  add_delivery_wait(account, channel.deliveries);
  add_delivery_wait(account, channel.returns);
  if (const size_t count = channel.inputs.count_of(InputState::awaits_store); count != 0)
    account.add_stuck({WaitKind::hop, {}, awaited_store(nullptr)}, {"reply", channel.generation}, 0, count);
}

void add_broker_waits(WaitAccount& account, const Channel& channel) {
  if (!channel.end.is_served()) return;
  const ConfirmWindow& confirms = channel.confirms;
  if (channel.awaits_confirm()) {
    account.add_stuck({WaitKind::publish}, {"confirm", channel.generation}, confirms.answered_below(),
                      confirms.unsettled(), confirms.oldest_mark().began_ms);
    account.note_channel({WaitKind::publish}, channel.id);
  }
  if (channel.awaited.oldest_get() != nullptr)
    account.add({WaitKind::request}, channel.awaited.last_get_ms());
  if (channel.tx.awaits_end())
    account.add_stuck({WaitKind::request}, {"commit", channel.generation}, channel.tx.oldest_end().number);
}

}  // namespace bellhop

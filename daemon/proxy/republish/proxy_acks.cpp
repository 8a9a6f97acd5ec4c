#include "daemon/proxy/republish/proxy_acks.h"

#include "daemon/log/dev_assert.h"
#include "daemon/proxy/channel/finish_input.h"
#include "proto/method.h"

namespace bellhop {

namespace {

constexpr size_t ack_frame_bytes = proto::frame_overhead_bytes + 4 + 8 + 1;

}  // namespace

void ProxyAcks::settle(Channel& channel, ProxyAck said, RunLocation where) {
  if (!channel.end.is_open_at_broker()) return;
  BELLHOP_DEV_ASSERT(channel.tags.owner(said.tag) == TagWindow::Owner::bellhop,
                     "bellhop settles only a tag that it owns");
  const Input* const input = channel.inputs.find(said.tag);
  const bool may_merge = input != nullptr && (input->plan->advance != config::Advance::publish ||
                                              input->state != InputState::in_hop);
  const bool is_acked = input != nullptr && input->is_acked_early;
  if (!finish_input(events_, channel, said.tag, where)) return requeue(channel, said.tag);
  if (is_acked) return channel.tags.settle_own(said.tag);
  say(channel, said, may_merge);
}

void ProxyAcks::say(Channel& channel, const ProxyAck& said, bool may_merge) {
  // The channel's close has gone up or come down: the broker requeues the delivery, and closes the connection
  // for any frame that comes behind.
  if (!channel.end.is_open_at_broker()) return;
  // While a commit waits for its publishes, RabbitMQ answers any method with 504. bellhop's own commits
  // hold no publishes, so they never wait.
  if (channel.tx.awaits_client_commit()) return channel.tx.defer_ack(said);
  Buffer& out = to_broker_.own(channel);
  if (said.kind == Kind::reject) {
    proto::put_reject(out, channel.id, said.tag, said.requeue);
  } else if (said.kind == Kind::nack) {
    proto::put_nack(out, channel.id, said.tag, false, said.requeue);
  } else {
    put_ack(channel, said.tag, may_merge);
  }
  channel.failed_stays.on_own_settle(channel, said.tag, said.requeue);
  channel.tags.settle_own(said.tag);
  if (!channel.tx.is_selected()) return;
  channel.tx.add_uncommitted_ack(said);
  commit(channel);
}

// One confirm ends many of bellhop's own hops, and one read brings many of a busy consumer's acks. One frame
// with `multiple` costs the broker much less than a frame for each.
void ProxyAcks::put_ack(Channel& channel, uint64_t tag, bool may_merge) {
  Buffer& out = to_broker_.own(channel);
  const bool may_cover_older =
      may_merge && !channel.tx.is_selected() && !channel.is_half_sent() && channel.tags.is_oldest(tag);
  const bool merges =
      may_cover_older && mergeable_generation_ == channel.generation && to_broker_.ends_at_mark();
  if (merges) out.resize(out.size() - ack_frame_bytes);
  proto::put_ack(out, channel.id, tag, merges);
  mergeable_generation_ = may_cover_older ? channel.generation : 0;
  if (may_cover_older) to_broker_.mark_tail();
}

void ProxyAcks::say_again(Channel& channel) {
  for (const ProxyAck& said : channel.tx.take_uncommitted_acks()) say(channel, said);
}

void ProxyAcks::on_tx_ok(Channel& channel) {
  for (const ProxyAck& held : channel.tx.take_deferred_acks()) say(channel, held);
}

// bellhop commits a transaction itself if it holds nothing of the client's.
void ProxyAcks::commit(Channel& channel) {
  if (channel.tx.has_client_work() || channel.is_half_sent()) return;
  proto::put_empty_method(to_broker_.tail(), proto::method::tx_commit, channel.id);
  channel.tx.commit_own();
}

}  // namespace bellhop

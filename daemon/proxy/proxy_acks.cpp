#include "daemon/proxy/proxy_acks.h"

#include <algorithm>
#include <utility>

#include "daemon/proxy/channel/finish_input.h"
#include "proto/method.h"

namespace bellhop {

void ProxyAcks::settle(Channel& channel, Channel::ProxyAck said, RunLocation where) {
  if (!channel.end.is_open_at_broker()) return;
  const Input* const input = channel.inputs.find(said.tag);
  const bool may_merge = input != nullptr && (input->plan->advance != config::Advance::publish ||
                                              input->state != InputState::in_hop);
  const bool is_acked = input != nullptr && input->is_acked_early;
  if (!finish_input(events_, channel, said.tag, where)) return requeue(channel, said.tag);
  if (is_acked) return channel.tags.settle_own(said.tag);
  say(channel, said, may_merge);
}

void ProxyAcks::say(Channel& channel, const Channel::ProxyAck& said, bool may_merge) {
  // The channel's close has gone up or come down: the broker requeues the delivery, and closes the connection
  // for any frame that comes behind.
  if (!channel.end.is_open_at_broker()) return;
  // While a commit waits for its publishes, RabbitMQ answers any method with 504. bellhop's own commits
  // hold no publishes, so they never wait.
  if (std::any_of(channel.tx_ends_awaited.begin(), channel.tx_ends_awaited.end(),
                  [](const Channel::TxEnd& end) { return end.kind == Channel::TxEnd::Kind::commit; })) {
    channel.after_commit.push_back(said);
    return;
  }
  Buffer& out = to_broker_.own(channel);
  if (said.kind == Kind::reject) {
    proto::put_reject(out, channel.id, said.tag, said.requeue);
  } else if (said.kind == Kind::nack) {
    proto::put_nack(out, channel.id, said.tag, false, said.requeue);
  } else {
    put_ack(channel, said.tag, may_merge);
  }
  channel.tags.settle_own(said.tag);
  if (!channel.tx) return;
  channel.proxy_acks.push_back(said);
  commit(channel);
}

// One confirm ends many of bellhop's own hops, and one read brings many of a busy consumer's acks. One frame
// with `multiple` costs the broker much less than a frame for each.
void ProxyAcks::put_ack(Channel& channel, uint64_t tag, bool may_merge) {
  constexpr size_t frame_bytes = proto::frame_overhead_bytes + 4 + 8 + 1;
  Buffer& out = to_broker_.own(channel);
  const bool may_cover_older =
      may_merge && !channel.tx && !channel.is_half_sent() && channel.tags.is_oldest(tag);
  const bool merges = may_cover_older && mergeable_.generation == channel.generation &&
                      mergeable_.tail_bytes == out.size() && to_broker_.open_bytes() >= frame_bytes &&
                      load_u64(out.data() + out.size() - 10) == mergeable_.tag;
  if (merges) out.resize(out.size() - frame_bytes);
  proto::put_ack(out, channel.id, tag, merges);
  mergeable_ = {may_cover_older ? channel.generation : 0, tag, out.size()};
}

void ProxyAcks::say_again(Channel& channel) {
  for (const Channel::ProxyAck& said : std::exchange(channel.proxy_acks, {})) say(channel, said);
}

void ProxyAcks::on_tx_ok(Channel& channel) {
  for (const Channel::ProxyAck& held : std::exchange(channel.after_commit, {})) say(channel, held);
}

// bellhop commits a transaction itself if it holds nothing of the client's.
void ProxyAcks::commit(Channel& channel) {
  if (channel.proxy_acks.empty() || channel.tx_dirty || channel.is_half_sent()) return;
  proto::put_empty_method(to_broker_.tail(), proto::method::tx_commit, channel.id);
  channel.proxy_acks.clear();
  channel.tx_ends_awaited.push_back({Channel::TxEnd::Kind::own_commit, 0});
}

}  // namespace bellhop

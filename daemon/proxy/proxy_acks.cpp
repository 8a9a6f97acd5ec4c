#include "daemon/proxy/proxy_acks.h"

#include <algorithm>
#include <utility>

#include "proto/method.h"

namespace bellhop {

void ProxyAcks::settle(Channel& channel, const Channel::ProxyAck& said) {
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
    proto::put_ack(out, channel.id, said.tag, false);
  }
  channel.tags.settle_own(said.tag);
  channel.inputs.remove(said.tag);
  if (!channel.tx) return;
  channel.proxy_acks.push_back(said);
  commit(channel);
}

void ProxyAcks::say_again(Channel& channel) {
  for (const Channel::ProxyAck& said : std::exchange(channel.proxy_acks, {})) settle(channel, said);
}

void ProxyAcks::on_tx_ok(Channel& channel) {
  for (const Channel::ProxyAck& held : std::exchange(channel.after_commit, {})) settle(channel, held);
}

// bellhop commits a transaction itself if it holds nothing of the client's.
void ProxyAcks::commit(Channel& channel) {
  if (channel.proxy_acks.empty() || channel.tx_dirty || channel.is_half_sent()) return;
  proto::put_empty_method(to_broker_.tail(), proto::method::tx_commit, channel.id);
  channel.proxy_acks.clear();
  channel.tx_ends_awaited.push_back({Channel::TxEnd::Kind::own_commit, 0});
}

}  // namespace bellhop

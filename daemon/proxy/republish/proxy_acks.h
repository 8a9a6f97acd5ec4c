// ProxyAcks: the acknowledgements and rejects that bellhop says of its own accord, of tags that the client
// was never given (or gave up on): what was parked, what a hop consumed, what a gone consumer was not handed.
//
// On a tx channel nobody may ever commit them: bellhop does, unless the client's transaction is open; a
// rollback takes them back, so that they are said again. None is sent while a client's commit awaits its
// answer.
//
// One thread (the session's).
#pragma once

#include "daemon/proxy/channel/broker_writer.h"
#include "daemon/proxy/events/message_events.h"

namespace bellhop {

class ProxyAcks {
 public:
  ProxyAcks(const MessageEvents& events, BrokerWriter& to_broker) : events_(events), to_broker_(to_broker) {}

  // Each settles a tag that is bellhop's own. A run whose location is unknown is requeued instead.
  void ack(Channel& channel, uint64_t tag, RunLocation where) {
    settle(channel, {tag, Kind::ack, false}, where);
  }
  void reject(Channel& channel, uint64_t tag, RunLocation where) {
    settle(channel, {tag, Kind::reject, false}, where);
  }
  // By basic.nack, which RabbitMQ 4.3 does not count towards a queue's delivery limit.
  void requeue(Channel& channel, uint64_t tag) {
    settle(channel, {tag, Kind::nack, true}, RunLocation::waiting);
  }
  // By basic.reject, which it counts.
  void hand_back(Channel& channel, uint64_t tag) {
    settle(channel, {tag, Kind::reject, true}, RunLocation::waiting);
  }
  // Acknowledges an input that bellhop keeps (match/ack_wait.h). Precondition: no transaction.
  void ack_early(Channel& channel, Input& input) {
    put_ack(channel, input.tag, false);
    channel.inputs.mark_acked_early(input);
    channel.settled.add(events_.meter.now_ms);
  }
  // Writes the client's own ack of the channel's oldest delivery, so that it can merge with the next.
  // Precondition: no transaction.
  void pass_ack(Channel& channel, uint64_t tag) { put_ack(channel, tag, true); }
  // tx: what a rollback of the client took back.
  void say_again(Channel& channel);
  // tx: the broker has answered the client. Sends what waited for that.
  void on_tx_ok(Channel& channel);
  // Before the broker's leg is flushed.
  void end_turn() { mergeable_generation_ = 0; }

 private:
  using Kind = ProxyAck::Kind;
  void settle(Channel& channel, ProxyAck said, RunLocation where);
  void say(Channel& channel, const ProxyAck& said, bool may_merge = false);
  void put_ack(Channel& channel, uint64_t tag, bool may_merge);
  void commit(Channel& channel);

  const MessageEvents& events_;
  BrokerWriter& to_broker_;
  // The generation of the channel whose ack ends at the outbox's mark. It is 0 if this turn has had no ack,
  // or if the latest ack cannot merge.
  uint64_t mergeable_generation_ = 0;
};

}  // namespace bellhop

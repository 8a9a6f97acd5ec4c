// LostWorkers: what becomes of a consumer's unsettled deliveries when it stops or dies
// (docs/internals/decisions.md, "A crash counts the second time").
//
// 1. A consumer ends when its client closes the channel or the connection, is gone, or makes bellhop close
//    the channel. Its oldest unsettled delivery is the suspect. The first time that is only remembered; the
//    second time the attempt has failed. A redelivery that this sidecar does not remember goes back as a
//    marked copy, which counts at any sidecar.
// 2. The consumer's other deliveries are then witnesses: when they come again, they go one at a time, so
//    that a concurrent worker's next crash has the right suspect.
// 3. A reject with requeue waits briefly for a basic.cancel, because pika rejects what it has prefetched just
//    before it cancels. What a cancelled consumer requeues costs no attempt, but may be the suspect.
// 4. RabbitMQ 3 puts a requeued message at the back of a quorum queue, where the same one could be the
//    suspect of the next orderly stop. So those requeues wait for the channel's close, which keeps their
//    place.
// 5. An input whose hop can never succeed fails at any end of its channel.
// 6. After the broker's consumer timeout nothing can be settled, so the oldest delivery is remembered, and
//    fails at its next arrival (deliver/redeliveries.h).
//
// One thread (the session's).
#pragma once

#include <list>
#include <map>
#include <vector>

#include "daemon/proxy/settle/retries.h"

namespace bellhop {

class LostWorkers {
 public:
  static constexpr uint64_t cancel_wait_ms = 50, close_wait_ms = 2000;

  LostWorkers(const SessionState& state, SessionHost& host, Channels& channels, RetryTopology& topology,
              Retries& retries, ProxyAcks& proxy_acks)
      : state_(state),
        host_(host),
        channels_(channels),
        topology_(topology),
        retries_(retries),
        proxy_acks_(proxy_acks) {}

  // A consumer's basic.reject with requeue. Takes the tag. Precondition: the input's queue has retries.
  void on_reject(Channel& channel, const Input& input);
  // The client's basic.cancel has gone up.
  void on_cancel(Channel& channel, uint32_t consumer);
  // A cancelled consumer requeues the input. True: it has failed or waits, and its tag is taken.
  bool on_requeue_after_cancel(Channel& channel, const Input& input);
  // The channel is about to close, and all that the client sent before has been applied. Called in each turn
  // while the close waits, because the broker may still refuse a hop.
  void on_channel_end(Channel& channel, bool is_clients_doing);
  // The broker's consumer timeout has ended this consumer, or without one the channel.
  void on_broker_timeout(const Channel& channel, std::optional<uint32_t> consumer) const;
  // Nothing more comes from the client. Each channel ends once its last frames are applied.
  void on_client_end();
  void pump();
  // Before an HTTP client's failure is judged: the door refuses a result that is too large by itself.
  void read_doors_refusal(Channel& channel) const;

 private:
  // A channel's rejects that wait for a cancel.
  struct Rejects {
    uint16_t channel = 0;
    std::vector<uint64_t> tags;
    uint64_t began_ms = 0, due_ms = 0;
    Pending pending;
  };

  // A cancelled consumer's requeue that waits for a close.
  struct Requeue {
    ChannelTag input;
    uint64_t due_ms = 0;
  };

  bool accuse_if_oldest(Channel& channel, const Input& input);
  void send_due_requeues();
  void count_rejects(Channel& channel);
  static bool has_ended(const Channel& channel, uint32_t consumer);
  static bool is_first_end_of(Channel& channel, uint32_t consumer);
  bool accuse(Channel& channel, const Input& suspect);
  void fail(Channel& channel, const Input& input, Failure failure);

  const SessionState& state_;
  SessionHost& host_;
  Channels& channels_;
  RetryTopology& topology_;
  Retries& retries_;
  ProxyAcks& proxy_acks_;
  std::map<uint64_t, Rejects> rejects_;  // by the channel's generation
  std::list<Requeue> requeues_;
  bool has_client_ended_ = false;
};

}  // namespace bellhop

// LeftDeliveries: returns the deliveries of a client that has left while its last publishes wait for a store.
// The broker would requeue them only at the connection's end, which may be minutes away. A delivery stays if
// its settlement, hop or reply waits behind those publishes.
//
// One thread (the session's).
#pragma once

#include <functional>

#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/settle/lost_workers.h"

namespace bellhop {

// A drain stops consumers without acks last, because they may await the replies that a handler needs.
enum class StoppedConsumers : uint8_t { all, with_acks, without_acks };
bool is_among(StoppedConsumers which, const Consumer& consumer, const SessionState& state);

class LeftDeliveries : SessionPart {
 public:
  // Whether the delivery has an outcome that waits outside the relay, as in AMQP 1.0. May be empty.
  using HasOutcome = std::function<bool(const Channel& channel, uint64_t tag)>;

  LeftDeliveries(const SessionPart& session, BrokerWriter& to_broker, ProxyAcks& proxy_acks,
                 LostWorkers& lost_workers)
      : SessionPart(session), to_broker_(to_broker), proxy_acks_(proxy_acks), lost_workers_(lost_workers) {}

  // Cancels the consumers, and requeues what they were never handed. Both functions may be called repeatedly.
  void stop_consumers(StoppedConsumers which);
  // Requeues what the client was handed and has not answered. Precondition: all its frames have been read.
  void requeue_unanswered(const HasOutcome& has_outcome);

 private:
  BrokerWriter& to_broker_;
  ProxyAcks& proxy_acks_;
  LostWorkers& lost_workers_;
};

}  // namespace bellhop

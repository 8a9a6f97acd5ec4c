// Verdicts: reads a client's acks, nacks, rejects and publishes to bellhop.retry and bellhop.fail, and
// decides which are bellhop's to carry out (retries.h) and which the broker's. One thread (the session's).
#pragma once

#include "daemon/proxy/publish_refusals.h"
#include "daemon/proxy/settle/lost_workers.h"

namespace bellhop {

class Verdicts {
 public:
  Verdicts(const SessionState& state, RetryTopology& topology, Retries& retries, LostWorkers& lost_workers,
           ProxyAcks& proxy_acks, PublishTracker& tracker, PublishRefusals& refusals)
      : state_(state),
        topology_(topology),
        retries_(retries),
        lost_workers_(lost_workers),
        proxy_acks_(proxy_acks),
        tracker_(tracker),
        refusals_(refusals) {}

  // A nack or reject covers this tag of the client's. True: a rule applies, and bellhop has taken the tag.
  bool on_nack(Channel& channel, uint64_t tag, bool requeue, bool is_reject);
  // Gives a delivery of the client's back to the broker, and counts no attempt.
  void requeue(Channel& channel, uint64_t tag);
  // An ack that goes to the broker. Without a hop before it, it ends the input's run.
  void on_ack(const Channel& channel, const Input& input);
  void on_cancel(Channel& channel, uint32_t consumer) { lost_workers_.on_cancel(channel, consumer); }
  // A publish's turn in its channel's order. Its confirm says that the input is settled; after a refusal the
  // input is still the client's.
  void on_publish(Channel& channel, const PublishJob& job);

 private:
  bool take_for_retry(Channel& channel, const Input& input, bool may_precede_cancel);

  const SessionState& state_;
  RetryTopology& topology_;
  Retries& retries_;
  LostWorkers& lost_workers_;
  ProxyAcks& proxy_acks_;
  PublishTracker& tracker_;
  PublishRefusals& refusals_;
};

}  // namespace bellhop

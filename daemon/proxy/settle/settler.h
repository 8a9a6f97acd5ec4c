// Settler: reads a client's acks, nacks, rejects and verdicts (publishes to bellhop.retry and bellhop.fail),
// and decides which are bellhop's to carry out and which the broker's (ARCHITECTURE.md, "One
// acknowledgement"). An input's life, by the owner of its tag:
//
//   bellhop                        the client                        settled at the broker
//
//   arriving ───handed over──────► with its worker ─no rule applies─► as the client said
//     ├─cannot be restored or copied─│──────────────────────────────► parked or requeued
//     └─expired: to a lane, below    │
//                                    │
//   in a client's hop ◄─bellhop-ack──┤
//     ├─refused─────────────────────►│
//     └─confirmed────────────────────│──────────────────────────────► acknowledged
//                                    │
//   awaits a resend ◄─ack, reject────┤  (resends.h)
//     ├─none came───────────────────►│
//     ▼ one came: to a lane          │
//   awaits its reply ◄─ack, reply────┤  (replies.h)
//     ├─its client is gone──────────►│
//     │                              │
//     │  awaits a cancel ◄─reject────┤  (lost_workers.h)
//     │    ├─cancelled──────────────►│
//     ▼    ▼                         │
//   in a lane ◄─ack, nack, verdict,──┘  (retries.h)
//     │         crash, timeout
//     ├─its hop or copy is confirmed────────────────────────────────► acknowledged
//     └─no copy is due, or it was held for too long─────────────────► rejected or requeued
//
// TagWindow::give asserts each step between the first two columns. A recover or the channel's end gives the
// input back to the broker from any state, so whoever waits looks it up again (Channels::find_input).
//
// One thread (the session's).
#pragma once

#include "daemon/proxy/publish_refusals.h"
#include "daemon/proxy/settle/lost_workers.h"
#include "daemon/proxy/settle/replies.h"

namespace bellhop {

class Settler {
 public:
  Settler(const SessionState& state, BrokerWriter& to_broker, ProxyAcks& proxy_acks, PublishTracker& tracker,
          Closing& closing, PublishRefusals& refusals, RetryTopology& topology, Retries& retries,
          Replies& replies, LostWorkers& lost_workers, Resends& resends)
      : state_(state),
        to_broker_(to_broker),
        proxy_acks_(proxy_acks),
        tracker_(tracker),
        closing_(closing),
        refusals_(refusals),
        topology_(topology),
        retries_(retries),
        replies_(replies),
        lost_workers_(lost_workers),
        resends_(resends) {}

  // The turn of an ack, nack or reject in its channel's order. True: relay the frame as it is.
  bool on_settle(Channel& channel, const proto::Frame& frame, uint32_t number);
  // A verdict's turn. Its confirm says that the input is settled; after a refusal the input is still the
  // client's.
  void on_verdict(Channel& channel, const PublishJob& job);
  void on_cancel(Channel& channel, uint32_t consumer) { lost_workers_.on_cancel(channel, consumer); }
  // Gives a delivery of the client's back to the broker, and counts no attempt.
  void requeue(Channel& channel, uint64_t tag);
  // Carries out the settlements that have waited for a resend in vain. Once a turn.
  void pump();

 private:
  bool take_acked(Channel& channel, uint64_t tag);
  bool take_nacked(Channel& channel, uint64_t tag, bool requeue, bool is_reject);
  bool take_for_retry(Channel& channel, const Input& input, bool may_precede_cancel);
  void remove_inputs(Channel& channel, const proto::Settle& settle, bool is_ack);
  void note_plain_ack(const Channel& channel, const Input& input);

  const SessionState& state_;
  BrokerWriter& to_broker_;
  ProxyAcks& proxy_acks_;
  PublishTracker& tracker_;
  Closing& closing_;
  PublishRefusals& refusals_;
  RetryTopology& topology_;
  Retries& retries_;
  Replies& replies_;
  LostWorkers& lost_workers_;
  Resends& resends_;
};

}  // namespace bellhop

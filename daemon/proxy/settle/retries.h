// Retries: replaces each failed delivery by its copy, as one transaction of the republisher. The tag is
// bellhop's from the verdict until the copy is confirmed.
//
//   verdict ─► waits in its lane ─► declarations ─► copy loaded ─► published ─► confirmed: input acknowledged
//                  ▲      └─ held for hold_max: input requeued         │
//                  └────────────────────── refused ◄───────────────────┘
//
// A *lane* has the failures of one queue that go to one destination, so a destination that refuses holds up
// no other. After a refusal the lane declares its destination again and sends one copy at a time. From the
// second refusal on it is *held*: it backs off, and no close waits for it.
//
// A retry that is due to renew its wait queue goes alone, and its input is acknowledged after the renewal.
//
// The hops that bellhop makes for a worker have lanes too, because no worker would try those again.
// A channel's hops keep their order while a claim is renewed, unless its store hangs.
//
// One thread (the session's).
#pragma once

#include <deque>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <tuple>

#include "daemon/base/weak_list.h"
#include "daemon/proxy/context/wait_account.h"
#include "daemon/proxy/republisher.h"
#include "daemon/proxy/session_part.h"
#include "daemon/proxy/settle/disposal.h"
#include "daemon/proxy/settle/hop_inputs.h"
#include "daemon/proxy/settle/hops.h"
#include "daemon/proxy/settle/retry_topology.h"

namespace bellhop {

class Retries : SessionPart {
 public:
  Retries(const SessionPart& session, Copies& copies, RetryTopology& topology, BrokerExchanges& exchanges,
          Republisher& republisher, ProxyAcks& proxy_acks, HopInputs& hop_inputs, Hops& hops)
      : SessionPart(session),

        copies_(copies),
        topology_(topology),
        exchanges_(exchanges),
        republisher_(republisher),
        proxy_acks_(proxy_acks),
        hop_inputs_(hop_inputs),
        hops_(hops),
        jitter_(static_cast<uint32_t>(state_.session_id * 2654435761U + 3)) {}

  // Moves the input into its lane. Nothing else happens before pump(). Precondition:
  // it has a copy. On a queue without retries, a retry with a reason fails for good, and one without is
  // requeued.
  void take(Channel& channel, const Input& input, Failure failure);
  // The same for an input whose step is done: it is sent on, or `reply` is if there is one.
  void take_hop(Channel& channel, const Input& input, std::shared_ptr<Reply> reply);
  // The same for an input whose worker's own retry cannot be sent.
  void take_refused_resend(Channel& channel, const Input& input, const std::string& why);
  void pump();
  // Sends the hops that have waited for a claim's renewal. True: there was one.
  bool send_renewed();
  // `store` is the one that copies a payload just now, or null.
  void add_waits(WaitAccount& account, const ClaimStore* store);

  // Nothing is under way but what is held.
  bool is_settled() const;
  bool is_publishing() const { return sending_bytes_ != 0; }

 private:
  // What consecutive failures of a lane have in common. One nack may cover a million.
  struct Batch {
    uint16_t channel = 0;
    uint64_t generation = 0, began_ms = 0;
    Failure failure = {};
    bool is_hop = false;  // then there is no failure
    std::shared_ptr<Reply> reply = {};
    Pending pending = {};
    MemoryLease memory = {};
  };
  struct Entry {
    uint64_t tag;
    std::shared_ptr<Batch> batch;
    bool is_reported = false;  // a copy is sent again if its wait queue has vanished
    ChannelTag place() const { return {batch->channel, batch->generation, tag}; }
  };
  // rejected: may go to the broker after all. unwritable: the fault is the message's, wherever it goes.
  enum class Target : uint8_t { wait, end, rejected, unwritable, hop, resend, requeue };
  struct Lane {
    std::string queue;
    std::deque<Entry> entries;
    size_t sending = 0;
    uint32_t refusals = 0;  // rounds in a row
    uint64_t round = 0;     // copies that were sent together count as one refusal
    uint64_t again_at_ms = 0;
    std::optional<uint64_t> first_nack_ms;  // since the last confirm
    std::string refusal;                    // the latest, until a confirm
    bool is_refused_by_store = false;
    bool is_held() const { return refusals > 1; }
  };
  struct Sending;

  Lane& lane_of(const std::string& queue, Target target, uint32_t delay_ms);
  void add(Channel& channel, const Input& input, Lane& lane, Batch task);
  void pump(Lane& lane);
  const Input* input_of(const Entry& entry);
  void complete(const Channel& channel, const Input& input, Failure& failure);
  bool prepare(const Input& input, const Failure& failure);
  RejectsGo rejects_of(const config::QueuePlan& plan) const;
  void advise_own_retries(const Input& input, FailureOutcome outcome, bool is_in_loop) const;
  void on_refused_resend(Sending& sending, const std::string& why);
  void on_loaded(const std::shared_ptr<Sending>& sending, Result<SharedAttempt> original);
  void send_copy(const std::shared_ptr<Sending>& sending, const SharedAttempt& attempt);
  void send_hop(const std::shared_ptr<Sending>& sending);
  void on_answer(Sending& sending, const Republisher::Outcome& outcome);
  void on_hop_answer(Sending& sending, const Republisher::Outcome& outcome);
  void on_confirmed(Sending& sending);
  void report_confirmed(const Sending& sending);
  bool wait_for_queue_start(Sending& sending);
  void end(Sending& sending);
  void set_aside(Sending& sending, const std::string& why);
  void on_refused(Sending& sending, const std::string& why);
  void hold(Lane& lane);
  void give_up(const Entry& entry);
  void pass_on(const Entry& entry, FailureOutcome outcome);

  Copies& copies_;
  RetryTopology& topology_;
  BrokerExchanges& exchanges_;
  Republisher& republisher_;
  ProxyAcks& proxy_acks_;
  HopInputs& hop_inputs_;
  Hops& hops_;
  std::minstd_rand jitter_;
  std::map<std::tuple<std::string, Target, uint32_t>, Lane> lanes_;
  uint64_t sending_bytes_ = 0;
  WeakList<Sending> under_way_;
  std::list<std::shared_ptr<Sending>> renewing_;  // and the hops behind them
};

}  // namespace bellhop

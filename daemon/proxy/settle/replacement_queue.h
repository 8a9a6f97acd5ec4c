// ReplacementQueue holds the inputs that bellhop has to replace by itself: by a hop after an ack or a reply,
// or by a copy after a failure (disposal.h). No worker would try again, so an input stays here until the
// broker has confirmed its replacement.
//
//   added ─► waits in its lane ─► declarations ─► copy loaded ─► published ─► confirmed: input acknowledged
//               ▲      └─ held for hold_max: input requeued         │
//               └────────────────────── refused ◄───────────────────┘
//
// 1. A *lane* has one queue's inputs for one destination, so a destination that refuses delays no other.
// 2. From its first refusal on, a lane backs off and sends one message at a time. From the second on it is
//    *held*, and no close waits for it.
// 3. A retry that is due to renew its wait queue goes alone, and its input is acknowledged after the renewal.
// 4. A channel's hops keep their order while a claim is renewed, unless its store hangs.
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
#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/context/wait_account.h"
#include "daemon/proxy/republish/republisher.h"
#include "daemon/proxy/settle/disposal.h"
#include "daemon/proxy/settle/hop_inputs.h"
#include "daemon/proxy/settle/hops.h"
#include "daemon/proxy/settle/retry_topology.h"

namespace bellhop {

class ReplacementQueue : SessionPart {
 public:
  ReplacementQueue(const SessionPart& session, Copies& copies, RetryTopology& topology,
                   BrokerExchanges& exchanges, Republisher& republisher, ProxyAcks& proxy_acks,
                   HopInputs& hop_inputs, Hops& hops)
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
  void add_failure(Channel& channel, const Input& input, Failure failure);
  // The same for an input whose step is done: it is sent on, or `reply` is if there is one.
  void add_hop(Channel& channel, const Input& input, std::shared_ptr<Reply> reply);
  // The same for an input whose worker's own retry cannot be sent.
  void add_refused_resend(Channel& channel, const Input& input, const std::string& why);
  void pump();
  // Sends the hops that have waited for a claim's renewal. True: there was one.
  bool send_renewed();
  // `store` is the one that copies a payload just now, or null.
  void add_waits(WaitAccount& account, const ClaimStore* store);

  // Nothing is under way but what is held.
  bool is_settled() const;
  bool is_publishing() const { return sending_bytes_ != 0; }

 private:
  // What consecutive inputs of a lane have in common. One ack or nack may cover a million.
  struct Batch {
    uint16_t channel;
    uint64_t generation, began_ms;
    std::optional<Failure> failure;
    std::shared_ptr<Reply> reply;
    MemoryLease memory;
    Pending pending = {};
    bool is_hop() const { return !failure; }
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
  void add(Channel& channel, const Input& input, Lane& lane, std::optional<Failure>&& failure,
           std::shared_ptr<Reply> reply);
  void pump(Lane& lane);
  const Input* input_of(const Entry& entry);
  enum class Turn : uint8_t { send, wait, requeue };
  Turn turn_of(const Lane& lane, const Input& input);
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
  void requeue(Sending& sending);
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
  std::map<std::tuple<std::string, Target, uint32_t>, Lane, std::less<>> lanes_;
  uint64_t sending_bytes_ = 0;
  WeakList<Sending> under_way_;
  std::list<std::shared_ptr<Sending>> renewing_;  // and the hops behind them
};

}  // namespace bellhop

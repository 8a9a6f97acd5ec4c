// RetryTopology: declares what retries, dead letters and undos need, on the session's private channel, and
// finds out which queues can have no retries.
//
// A new consumer binds its queue's return exchange again, because a queue that was deleted has lost the
// binding. Only if that exchange is missing does bellhop ask what kind of queue it is, and declare the rest.
// Likewise, with `declare`, it binds the `queue` of a step to the pipeline's exchange.
// A refused declaration stops nothing: somebody with more permissions may have made it.
// With an external topology it only asks for the arguments of queues that are not part of that topology.
//
// A new quorum queue takes the broker some time, and a session may consume hundreds of queues. So questions
// that no failure waits for go up one at a time, and those of a failure pass them. A queue with x-expires
// gets nothing before its first failure, because what bellhop declares would outlive it.
//
// One thread (the session's).
#pragma once

#include <list>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "daemon/broker/inequivalence.h"
#include "daemon/broker/private_channel.h"
#include "daemon/proxy/channel/consumers.h"
#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/republish/broker_exchanges.h"
#include "daemon/proxy/settle/wait_queue_keeper.h"

namespace bellhop {

class RetryTopology : SessionPart {
 public:
  // `private_channel` is null where the broker allows one channel only.
  RetryTopology(const SessionPart& session, PrivateChannel* private_channel, BrokerExchanges& exchanges)
      : SessionPart(session),
        private_channel_(private_channel),
        exchanges_(exchanges),
        keeper_(state_, host_, private_channel,
                [this](const std::string& queue, uint32_t delay_ms) { restore_wait(queue, delay_ms); }) {}

  void on_consumer(const Consumer& consumer);
  // The broker has cancelled it.
  void on_cancelled(const Consumer& consumer);
  void on_get(const std::string& queue);
  // The worker of this plan's queue could not hop. In an undo, the next queue may be missing.
  void on_refused_hop(const std::shared_ptr<const config::QueuePlan>& plan);
  // Sends what had to wait.
  void pump();
  // The session is ending. The next one declares what is left.
  void drop_background();

  // False if the plan has no delays, or its queue is known to be unfit for them. That is logged once.
  bool has_retries(const config::QueuePlan& plan);
  // Why the delays of this plan do not apply to its queue, as far as that is known. Else it is empty.
  std::string unfit_reason(const config::QueuePlan& plan) const;
  // It takes retries, so it is no stream.
  bool is_bound(const std::string& queue) const;
  void tell_transactional(const config::QueuePlan& plan);

  // A failure of this queue waits for the functions below.
  void on_failure(const std::string& queue);
  // Each begins the declarations that are due. True: none is under way. Else ask again in a later turn.
  bool prepare_return(const config::QueuePlan& plan, bool came_by_get);
  bool prepare_wait(const std::string& queue, uint32_t delay_ms);  // after prepare_return
  bool prepare_dead_letters(const std::string& queue);
  bool prepare_undo(const config::QueuePlan& plan);
  // Of a step that is declared with dead-lettering, or has the key `queue`.
  bool prepare_rejects(const config::QueuePlan& plan);
  // By its arguments: no client sees a policy. After prepare_rejects.
  std::optional<std::string> dead_letter_exchange(const std::string& queue) const;
  // The same for advice, which also wants it of a step that was to have bellhop's arguments.
  std::optional<std::string> seen_dead_letter_exchange(const std::string& queue) const;
  // Its arguments lead to its own dead-letter queue. After prepare_rejects and prepare_dead_letters.
  bool rejects_reach_dlq(const config::QueuePlan& plan) const;
  // The step's queue has bellhop's own dead-letter arguments, not an operator's. After prepare_rejects.
  bool has_own_dead_letters(const config::QueuePlan& plan) const;
  WaitQueueKeeper& keeper() { return keeper_; }
  // A publish for this queue found no destination: all is declared again.
  void doubt(const std::string& queue);
  // The broker's latest refusal of a declaration for this queue; empty if there was none.
  std::string refusal(const std::string& queue) const;

 private:
  struct Queue {
    std::vector<uint32_t> delays_ms;
    size_t questions = 0;                   // under way
    std::optional<uint64_t> checked_at_ms;  // of the binding
    bool is_bound = false, is_watched = true;
    bool is_urgent = false;  // a failure waits for its questions
    bool has_failed = false, awaits_failure = false;
    std::optional<uint64_t> rejects_checked_at_ms;
    std::optional<std::string> dead_letter_exchange;
    std::optional<std::string> other_dead_letter_exchange;  // in place of bellhop's
    std::string dead_letter_key;                            // asked for only with the default exchange
    bool needs_dead_letter_exchange = false;                // for own_retries: dead_letter
    bool has_own_dead_letters = false, has_dead_letter_binding = false;
    std::set<uint32_t> declared_delays_ms;
    bool has_dead_letters = false, has_undo = false;
    std::string unfit_reason, refusal;
    bool is_told_transactional = false;
  };
  using Entry = std::pair<const std::string, Queue>;
  using Answered = std::function<void(const PrivateChannel::Outcome& answer)>;

  Entry& entry_of(const std::string& queue);
  bool has_broker() const;
  bool is_external() const { return state_.config().broker.is_topology_external; }
  void check_own_retries(const config::QueuePlan& plan);
  void bind_step(const config::QueuePlan& plan);
  void bind_if_older(const config::QueuePlan& plan, uint64_t age_ms);
  void ask_kind(Entry& entry, const ArgumentProbe& probe);
  void ask_dead_letters(Entry& entry, const ArgumentProbe& probe);
  void ask_dead_letter_exchange(Entry& entry, const ArgumentProbe& probe);
  void declare_return(Entry& entry);
  void on_bound(Entry& entry);
  void restore_wait(const std::string& queue, uint32_t delay_ms);
  void declare(Entry& entry, const std::vector<Declaration>& declarations);
  void ask(Entry& entry, const Declaration& declaration, Answered answered);
  void end_question(Entry& entry);
  void post_background();
  void set_unfit(Entry& entry, std::string reason);
  void tell_unbound(Entry& entry, const std::string& refusal);

  PrivateChannel* const private_channel_;
  BrokerExchanges& exchanges_;
  WaitQueueKeeper keeper_;
  std::map<std::string, Queue> queues_;
  std::list<std::pair<Entry*, PrivateChannel::Item>> background_;  // questions that are not posted yet
  bool is_background_posted_ = false;
  std::map<std::string, std::shared_ptr<const config::QueuePlan>> to_bind_, to_declare_undo_;
};

}  // namespace bellhop

// The checks of a story's jobs. While the story plays, they note the events that explain a repeated step, a
// second message or a lost attempt. Each excuse needs an event that has hit that very job.
#pragma once

#include "test/unit/daemon/proxy/stories/setting.h"
#include "test/unit/daemon/proxy/stories/worker.h"

namespace bellhop::test::model {

class JobChecks {
 public:
  // All outlive it.
  JobChecks(Clock& clock, Broker& broker, const Store& store, Work& work, const Setting& setting)
      : clock_(clock), broker_(broker), store_(store), work_(work), setting_(setting) {}

  // The calls of the broker and the store. Each ignores what is no job.
  void on_taken_back(const Message& message, const Broker::Peer& peer, bool is_forced);
  void on_settled(const Message& message, const Broker::Peer& peer, Broker::Settled how);
  void on_routed(const Message& message, const std::string& to);
  void on_refused(const Message& message);
  void on_confirm_lost(const Message& message);
  void on_failed_attempt(const std::string& payload);
  bool may_reach_limit(const Message& message);

  // At the story's end, when the broker's queues have only jobs left, with their payloads as bodies.
  void judge();

  const Sidecar* first_sidecar = nullptr;

 private:
  // A delivery that has ended without an ack or a reject.
  struct Returned {
    std::string connection;
    uint16_t channel;
    uint64_t tag, delivered_ms;
    bool is_fresh;           // bellhop has no reason of its own to copy it
    std::string_view entry;  // that lets its job be repeated if it was worked on; may be empty
  };
  // What the broker has seen of a job.
  struct Trace {
    std::vector<Returned> returned;
    std::set<const Broker::Peer*> peers;  // that had a delivery of it
    uint64_t copied_ms = 0;               // its latest publish straight to the step's queue
    uint64_t delayed_ms = 0;              // and to a wait queue
    bool was_beside_put_back = false;  // it was with a worker when a job's result was refused or taken back
    bool was_copy_refused = false, had_reason_to_park = false, has_waited = false;
    uint64_t published_ms = 0;  // when the broker last had any publish of it, even one that it refused
    // The number of the deed whose ack the broker has had before its publish. 0: there is none.
    size_t overtaking_deed = 0;
    bool is_page_overtaken = false;  // by the ack of its parent
    bool was_refused_by_own_queue = false, was_cut_short_by_drain = false;
    bool was_on_closing_connection = false, was_result_refused = false;
    bool was_rejected_unread = false;  // by bellhop, which has `undeliverable: reject` and lacked its payload
  };

  bool has(unsigned facts) const { return setting_.has(facts); }
  std::string name_of(const std::string& body) const;
  Job* job_of(const std::string& body);
  static const Deed* deed_of(const Job& job, const Returned& delivery);
  static Returned delivery_of(const Message& message, const Broker::Peer& peer, bool is_fresh = true,
                              std::string_view entry = {});
  const Sidecar* sidecar_of(const Deed& deed) const;
  const Broker::Peer* other_peer_of(const Deed& deed) const;
  void note_order(const std::string& name, const Job& job, const Deed& deed);
  void on_published(const Job& job, const std::string& name);
  bool was_never_queued(const std::string& name, const Job& job);
  bool had_free_retry(const Job& job);
  void note_put_back();
  void on_delivery_over(Job& job, const Message& message, const Broker::Peer& peer);
  bool has_outlasted_timeout(const Job& job, const Message& message, const Broker::Peer& peer) const;
  std::string_view reason_to_take_back(const Job& job, const Message& message, const Broker::Peer& peer,
                                       bool is_forced) const;
  void on_given_back(Job& job, const Broker::Peer& peer);
  bool has_met_bad_store(const std::string& name) const;
  bool may_not_wait_for_store(const std::string& name) const;
  bool may_be_dead(const Job& job);
  bool may_be_parked(const Job& job);
  bool may_be_lost(const Job& job);
  int64_t judge_places(const std::string& name, const Job& job);
  bool was_left_before(const Job& job, const Deed& deed);
  void judge_attempts(const std::string& name, const Job& job);
  int64_t count_final_deeds(const Job& job);
  void judge(const std::string& name, Job& job);

  Clock& clock_;
  Broker& broker_;
  const Store& store_;
  Work& work_;
  const Setting& setting_;
  std::map<const Job*, Trace> traces_;
  // The latest times: for any sidecar, and for the first one if it takes acks for replies.
  uint64_t hop_refused_ms_ = 0, first_hop_refused_ms_ = 0;
};

}  // namespace bellhop::test::model

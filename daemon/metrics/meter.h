// Meter: all that the process counts. Each session counts for itself (metrics/session_meter.h); whoever reads
// adds up those that live and what the ended ones left. Any thread.
//
// The dropped publishes include dropped hops, publishes with confirms that were waiting when the broker
// stayed away, and those that a client sends after the broker has closed its channel. They do not include a
// publish whose last byte was written to the broker's socket, nor hops, retries and parks that were waiting
// for that socket, because the broker delivers their inputs again. After a lost connection the count can be
// slightly too high, as it may include an empty message that tested a login's permission.
//
// A dropped publish also has the outcome `refused`, or usually `unconfirmed` if it was waiting for the
// broker's socket. An AMQP 1.0 publish that is dropped before its headers were read has no outcome.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <unordered_set>
#include <utility>
#include <vector>

#include "config/queue_plan.h"
#include "daemon/metrics/forbidden_publishes.h"
#include "daemon/metrics/http_meter.h"
#include "daemon/metrics/metric_names.h"
#include "daemon/metrics/queue_loops.h"
#include "daemon/metrics/recent_losses.h"
#include "daemon/metrics/refusals.h"
#include "daemon/metrics/requeue_loops.h"
#include "daemon/metrics/run_location.h"
#include "daemon/metrics/session_meter.h"
#include "daemon/metrics/store_meter.h"
#include "daemon/metrics/unanswered_streaks.h"

namespace bellhop {

// Spans that the collector took, and those that it refused or bellhop gave up.
struct SpanCounts {
  std::atomic<uint64_t> sent{0}, dropped{0};
};

class Meter {
 public:
  explicit Meter(const config::Config& config);
  Meter(const Meter&) = delete;
  Meter& operator=(const Meter&) = delete;

  // What is new in a configuration that is about to be used gets numbers.
  void add_names(const config::Config& config);
  std::shared_ptr<const MetricNames> names() const;
  // `number` is one of names()->stores. It stays where it is.
  StoreMeter& store(size_t number);
  const StoreMeter& store(size_t number) const;
  HttpMeter& http() { return http_; }
  const HttpMeter& http() const { return http_; }
  const LargeBodies& large_bodies() const { return large_bodies_; }

  // No queue took a message, and neither a nack nor a return tells its publisher which.
  void dropped_unroutable() { unroutable_.fetch_add(1); }
  uint64_t unroutable() const { return unroutable_.load(); }
  // bellhop neither passed it on nor nacked it.
  void dropped_publish() { dropped_publishes_.fetch_add(1); }
  uint64_t dropped_publishes() const { return dropped_publishes_.load(); }
  // For a pipeline's caller.
  void dropped_reply() { dropped_replies_.fetch_add(1); }
  uint64_t dropped_replies() const { return dropped_replies_.load(); }
  // Precondition: ends_early(where).
  void ended_early(RunLocation where) { early_ends_.at(static_cast<size_t>(where)).fetch_add(1); }
  uint64_t early_ends(size_t reason) const { return early_ends_.at(reason).load(); }

  RecentLosses& losses() { return losses_; }
  const RecentLosses& losses() const { return losses_; }
  ForbiddenPublishes& forbidden_publishes() { return forbidden_publishes_; }
  const ForbiddenPublishes& forbidden_publishes() const { return forbidden_publishes_; }

  // The events of tracked runs: those that the broker took, and those that bellhop gave up.
  void events_written(uint64_t count) { written_events_.fetch_add(count); }
  void events_dropped(uint64_t count) { dropped_events_.fetch_add(count); }
  uint64_t written_events() const { return written_events_.load(); }
  uint64_t dropped_events() const { return dropped_events_.load(); }
  SpanCounts& spans() { return spans_; }
  const SpanCounts& spans() const { return spans_; }

  // The dead-letter and parked queues that bellhop has sent to most recently, as virtual host and name.
  // AMQP cannot list queues, so these are the only ones known besides those of the configuration.
  using QueueName = std::pair<std::string, std::string>;
  static constexpr size_t holding_queues_max = 32;
  void note_holding_queue(QueueName queue);
  std::vector<QueueName> holding_queues() const;
  // The first parked queues that it has sent to since the start, for `replay --parked`.
  static constexpr size_t parked_queues_max = 1000;
  std::set<QueueName> parked_queues() const;

  // A step whose worker acknowledged after it had sent what may be a copy of its input.
  struct AckedCopy {
    std::string pipeline, step, exchange, routing_key;
    std::optional<config::FailsTo> rule;  // the entry of `fails_to` that listed this destination
    bool operator==(const AckedCopy&) const = default;
  };
  // False: it is known, or its step has too many.
  bool note_acked_copy(const config::QueuePlan& plan, const std::string& exchange,
                       const std::string& routing_key);
  std::vector<AckedCopy> acked_copies() const;

  RequeueLoops& requeue_loops() { return requeue_loops_; }
  const RequeueLoops& requeue_loops() const { return requeue_loops_; }
  QueueLoops& queue_loops() { return queue_loops_; }
  const QueueLoops& queue_loops() const { return queue_loops_; }
  const UnansweredStreaks& unanswered_streaks() const { return unanswered_streaks_; }

  void refused_session() { refusals_.front().add(); }
  void refused_tcp_session() { refusals_.back().add(); }
  const std::array<Refusals, 2>& refusals() const { return refusals_; }

  // A session reached a broker, or gave up.
  void connected_to_broker(bool reached) {
    (reached ? connects_ : failed_connects_).fetch_add(1);
    saw_broker(reached);
  }
  uint64_t connects() const { return connects_.load(); }
  uint64_t failed_connects() const { return failed_connects_.load(); }
  // What was last known of it. It counts while no session is there. A look that only reaches the broker says
  // nothing of a login that it refuses.
  void saw_broker(bool is_up);
  // It refuses the configuration's login, or lets bellhop or a client in.
  void answered_login(bool is_let_in);
  // bellhop's own login is under way, and the next call of broker() waits for its answer too.
  void expect_login();
  // It is another one now.
  void forget_broker();
  bool has_session_at_broker() const;
  // unknown: bellhop has not looked yet. The first who asks makes it look, and waits here for the answer, but
  // no longer than first_look_wait.
  enum class BrokerState : uint8_t { unknown, up, down, refuses };
  static constexpr std::chrono::milliseconds first_look_wait{500};
  BrokerState broker() const;
  // The same without waiting.
  BrokerState seen() const;
  // Since the first look that has found it down. Nothing: it is not down.
  std::optional<std::chrono::seconds> broker_away_for() const;

  // Whether a hop of this step has come through this sidecar, whatever became of it. It adds up all sessions.
  bool has_hopped(const std::string& pipeline, const std::string& step) const;
  Totals totals() const;
  std::vector<SessionLine> sessions() const;  // the oldest first

 private:
  friend class SessionMeter;
  void begins(SessionMeter& session);
  void ends(SessionMeter& session);

  HttpMeter http_;
  LargeBodies large_bodies_;
  SpanCounts spans_;
  RequeueLoops requeue_loops_;
  QueueLoops queue_loops_;
  UnansweredStreaks unanswered_streaks_;
  RecentLosses losses_;
  ForbiddenPublishes forbidden_publishes_;
  std::array<Refusals, 2> refusals_{Refusals("sessions"), Refusals("tcp_sessions")};
  std::atomic<uint64_t> connects_{0}, failed_connects_{0}, unroutable_{0}, dropped_replies_{0};
  std::atomic<uint64_t> written_events_{0}, dropped_events_{0}, dropped_publishes_{0};
  std::array<std::atomic<uint64_t>, early_end_names.size()> early_ends_{};
  mutable std::mutex mutex_;
  mutable std::condition_variable saw_;
  // All under the mutex.
  BrokerState seen_ = BrokerState::unknown;  // by looks
  bool is_refused_ = false;                  // the login, until somebody is let in
  mutable bool expects_login_ = false;
  std::optional<std::chrono::steady_clock::time_point> away_since_;
  std::shared_ptr<const MetricNames> names_;
  std::deque<StoreMeter> stores_;
  std::unordered_set<SessionMeter*> live_;
  std::vector<QueueName> holding_queues_;
  std::set<QueueName> parked_queues_;
  std::vector<AckedCopy> acked_copies_;
  Totals ended_;
  mutable ByWaitDirection<WaitTimes> shown_wait_ms_{};  // the highest that totals() has returned
};

}  // namespace bellhop

// SessionMeter: what one session counts and shows of itself. The session's thread writes, others read. It is
// known to the process's Meter while it lives; with its end its counters become part of the totals.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/metrics/counter.h"
#include "daemon/metrics/large_bodies.h"
#include "daemon/metrics/long_waits.h"
#include "daemon/metrics/metric_names.h"
#include "daemon/metrics/wait_times.h"

namespace bellhop {

namespace config {
struct QueuePlan;
}
namespace proto {
struct Publish;
}

// The upper bounds of the buckets of publishes' sizes; a last bucket has all larger ones.
inline constexpr std::array<uint64_t, 6> size_bounds_bytes{16 << 10, 64 << 10, 256 << 10,
                                                           1 << 20,  4 << 20,  16 << 20};

// Bodies as the clients published them. Each bucket has only what fell into it.
template <typename Count>
struct BodySizes {
  std::array<Count, size_bounds_bytes.size() + 1> messages{}, bytes{};
};

struct RouteTotals {
  std::array<uint64_t, publish_outcome_names.size()> outcomes{};
  BodySizes<uint64_t> sizes;
  uint64_t bytes = 0;  // of all sizes
  Durations until_confirmed;
  bool is_served = false;  // a publish has begun
};

// What became of the deliveries that a step's workers failed at.
template <typename Count>
struct StepFailures {
  std::array<Count, retry_reason_names.size()> retries{};
  std::array<Count, failure_reason_names.size()> dead_letters{}, undos{};
  Count requeued{};  // the broker took no copy

  bool operator==(const StepFailures&) const = default;
};

// unanswered: bellhop has ended the attempt, because its worker timed out or was lost.
enum class WorkEnd : uint8_t { answered, unanswered };

// wait: from being sent to a step, or from the end of a retry's delay, until the delivery. work: from there
// until its WorkEnd.
template <typename Histogram>
struct StepTimes {
  Histogram wait, work;
};
using StepDurations = DurationsOf<step_bounds_ms>;
struct StepTimeCounters : StepTimes<DurationCountersOf<step_bounds_ms>> {
  Counter answers;         // the part of `work` that ended as WorkEnd::answered
  Counter answered_at_ms;  // SessionMeter::now_ms at the latest answer; 0: there was none
};

// Sums over sessions; plain values.
struct Totals {
  explicit Totals(const MetricNames& names) { grow(names); }
  void grow(const MetricNames& names) {
    routes.resize(names.routes.size());
    hops.resize(names.steps.size());
    failures.resize(names.steps.size());
    times.resize(names.steps.size());
    had_worker.resize(names.steps.size());
    oldest_unsettled_ms.resize(names.steps.size());
    answers.resize(names.steps.size());
    answered_at_ms.resize(names.steps.size());
    slips_finished.resize(names.pipelines.size());
  }

  std::vector<RouteTotals> routes;  // as MetricNames::routes, and so on
  std::vector<std::array<uint64_t, hop_outcome_names.size()>> hops;
  std::vector<StepFailures<uint64_t>> failures;
  std::vector<StepTimes<StepDurations>> times;
  std::vector<bool> had_worker;  // a client has waited for the step's messages, or was timed at one
  std::vector<uint64_t> oldest_unsettled_ms;  // now: the age of a step's oldest delivery; 0: it has none
  std::vector<uint64_t> answers;              // deliveries that its workers have answered themselves
  std::vector<uint64_t> answered_at_ms;  // monotonic_ms() at its workers' latest answer; 0: there was none
  std::vector<uint64_t> slips_finished;
  std::array<uint64_t, delivery_path_names.size()> deliveries{};
  std::array<uint64_t, park_reason_names.size()> parked{};
  std::array<uint64_t, door_names.size()> sessions{};  // now
  std::array<std::array<uint64_t, session_end_names.size()>, door_names.size()> sessions_ended{};
  uint64_t held = 0, blocked_sessions = 0, sessions_at_broker = 0;  // now
  ByWaitDirection<WaitTimes> wait_ms{};
  LongWaits long_waits;  // now
};

// What a session shows of itself.
struct SessionLine {
  uint64_t id = 0;
  std::string client, peer;
  std::string queue;  // whose HTTP receives it carries, or carried last
  Door door = Door::unix_socket;
  uint64_t channels = 0, unconfirmed = 0, held = 0;
  uint64_t age_s = 0;
  bool at_broker = false, blocked = false;
  ByWaitDirection<std::optional<WaitCause>> waits_for{};
};

class RouteCounters {
 public:
  void published(uint64_t body_bytes) {
    if (body_bytes > size_bounds_bytes[0]) return published_large(body_bytes);
    sizes_.messages[0].add();
    sizes_.bytes[0].add(body_bytes);
  }
  void settled(PublishOutcome outcome, uint64_t count = 1) {
    outcomes_[static_cast<size_t>(outcome)].add(count);
  }
  void answered(uint64_t ms, uint64_t count) { until_confirmed_.add(ms, count); }
  void add_to(RouteTotals& sum) const;

 private:
  [[gnu::cold]] void published_large(uint64_t body_bytes);

  std::array<Counter, publish_outcome_names.size()> outcomes_;
  BodySizes<Counter> sizes_;
  DurationCounters until_confirmed_;
};

// What is counted of a publish when its outcome is known.
struct PublishMark {
  RouteCounters* route = nullptr;  // null: it is not counted
  uint32_t began_ms = 0;           // the low bits of the session's clock

  bool operator==(const PublishMark&) const = default;
};

class Meter;

class SessionMeter {
 public:
  // Any thread. `meter` outlives it. It counts under the meter's names until it is told of newer ones.
  SessionMeter(Meter& meter, uint64_t id, Door door, std::string peer);
  ~SessionMeter();
  SessionMeter(const SessionMeter&) = delete;
  SessionMeter& operator=(const SessionMeter&) = delete;

  // --- the session's thread ---
  // `names` has all that the former ones had. Marks stay good.
  void use(std::shared_ptr<const MetricNames> names);
  // `route_number` is one of the names'.
  PublishMark begin_publish(size_t route_number, uint64_t body_bytes) {
    const PublishMark mark = begin_publish(route_number);
    mark.route->published(body_bytes);
    return mark;
  }
  // For one that is refused or dropped at once, so that its size is not counted.
  PublishMark begin_publish(size_t route_number) {
    RouteCounters* const known = routes_[route_number].get();
    return {known != nullptr ? known : &make_route(route_number), now_ms};
  }
  void note_target(const std::string& vhost, const proto::Publish& publish, uint64_t body_bytes) {
    if (body_bytes >= LargeBodies::body_bytes_min) note_large_body(vhost, publish, body_bytes);
  }
  // The publish has no confirm to wait for, or will have none.
  void settle(const PublishMark& mark, PublishOutcome outcome) {
    if (mark.route != nullptr) mark.route->settled(outcome);
  }
  // The confirm (or nack) of `count` publishes with this mark goes to the client.
  void answer(const PublishMark& mark, PublishOutcome outcome, uint64_t count) {
    if (mark.route == nullptr) return;
    mark.route->settled(outcome, count);
    mark.route->answered(now_ms - mark.began_ms, count);
  }
  void delivered(DeliveryPath path) { deliveries_[static_cast<size_t>(path)].add(); }
  void parked(ParkReason reason) { parked_[static_cast<size_t>(reason)].add(); }
  void hopped(const std::string& pipeline, const std::string& step, HopOutcome outcome);
  StepFailures<Counter>& failures(const std::string& pipeline, const std::string& step) {
    return failures_[step_number(pipeline, step)];
  }
  StepTimeCounters& times(const std::string& pipeline, const std::string& step);
  // Once for each delivery of this plan's step.
  void work_ended(const config::QueuePlan& plan, uint64_t work_ms, WorkEnd how);
  // The client waits for messages of a queue with this plan, which may be null. A step's series then begin at
  // 0: Prometheus' increase() misses the count that a series is born with.
  void awaits(const config::QueuePlan* plan);
  // The age of a step's oldest unsettled delivery in this session, as of the latest look. 0: there is none.
  Counter& oldest_unsettled_ms(const std::string& pipeline, const std::string& step) {
    return oldest_unsettled_ms_[step_number(pipeline, step)];
  }
  // The client's own name for its connection.
  void set_client(std::string_view name);
  // Only of a session that carries a queue's HTTP receives. An idle one may move on to another queue.
  void set_queue(std::string_view name);
  void set_long_waits(const LongWaits& waits);
  WaitClock& waits(WaitDirection direction) { return waits_[static_cast<size_t>(direction)]; }
  void ends(SessionEnd why) { end_ = why; }
  // As client(), without its mutex: nobody else writes it.
  const std::string& own_client() const { return client_; }

  uint32_t now_ms = 0;  // of the turn, the low bits of the loop's clock
  GivenUpWaits given_up;

  Counter channels, unconfirmed, held;                 // now
  std::atomic<bool> at_broker{false}, blocked{false};  // now
  std::atomic<bool> second_blocked{false};  // now: an alarm blocks the connection for its copies and parks

  // --- any thread ---
  bool has_alarm() const {
    return blocked.load(std::memory_order_relaxed) || second_blocked.load(std::memory_order_relaxed);
  }
  SessionLine line() const;
  std::string client() const;
  void add_to(Totals& sum) const;

 private:
  [[gnu::cold]] void note_large_body(const std::string& vhost, const proto::Publish& publish,
                                     uint64_t body_bytes);
  friend class Meter;
  RouteCounters& make_route(size_t number);
  size_t step_number(const std::string& pipeline, const std::string& step);

  Meter& meter_;
  const uint64_t id_;
  const Door door_;
  const std::string peer_;
  const std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
  SessionEnd end_ = SessionEnd::closed;  // read after the session's thread has ended

  // The session's thread alone changes them, under the mutex; others read them under it. A route's counters
  // are made at its first use: a session uses few of many routes.
  std::shared_ptr<const MetricNames> names_;
  std::vector<std::unique_ptr<RouteCounters>> routes_;
  std::deque<std::array<Counter, hop_outcome_names.size()>> hops_;
  std::deque<StepFailures<Counter>> failures_;
  std::vector<std::unique_ptr<StepTimeCounters>> times_;  // made at their first use too
  std::deque<Counter> oldest_unsettled_ms_;
  std::deque<Counter> slips_finished_;
  size_t last_step_ = 0;  // most sessions serve one step

  std::array<Counter, delivery_path_names.size()> deliveries_;
  std::array<Counter, park_reason_names.size()> parked_;

  ByWaitDirection<WaitClock> waits_;
  mutable std::mutex mutex_;
  std::string client_;    // under the mutex
  std::string queue_;     // likewise
  LongWaits long_waits_;  // likewise
};

}  // namespace bellhop

// A sidecar in a story: the product's sessions on the story's clock. It stands in for Daemon alone, which
// starts them, reloads the file and times a drain.
#pragma once

#include "config/load.h"
#include "daemon/broker/size_limit.h"
#include "daemon/proxy/channel/invariants.h"
#include "daemon/proxy/end/end_rules.h"
#include "test/unit/daemon/proxy/stories/broker.h"
#include "test/unit/daemon/proxy/stories/store.h"

namespace bellhop::test::model {

class Sidecar {
 public:
  // `number` counts the story's sidecars from 0. `listener` may be empty. So may `open_spool`, which each new
  // process calls.
  Sidecar(Clock& clock, Broker& story_broker, std::vector<std::shared_ptr<ClaimStore>> stores,
          std::shared_ptr<const config::Config> file, uint64_t number, MessageListener listener,
          std::function<std::shared_ptr<Spool>()> open_spool = {})
      : broker(story_broker),
        clock_(clock),
        stores_(std::move(stores)),
        listener_(std::move(listener)),
        open_spool_(std::move(open_spool)),
        file_(std::move(file)),
        last_id_(number * 10'000) {
    start();
  }

  void accept(const std::shared_ptr<Wire>& client) {
    if (!is_listening()) return client->close();
    const uint64_t id = ++last_id_;
    const auto on_search = [this](const auto& search) { broker.answer_search(search, this); };
    HostedSession& added = sessions_.try_emplace(id, clock_, *shared_, id, client, on_search).first->second;
    added.session.state().uuids = proto::UuidGenerator(
        [random = std::minstd_rand(static_cast<unsigned>(id))](std::span<uint8_t> bytes) mutable {
          for (uint8_t& byte : bytes) byte = static_cast<uint8_t>(random() >> 8U);
        });
    added.loop.idle_ms = idle_tick_ms;
    added.loop.run_tasks_by_clock();
    added.on_end = [this, id] { clock_.after(0, [this, id] { remove(id); }); };
    if (phase() == EndPhase::awaiting_handlers) added.session.drain();
  }
  bool is_listening() const { return phase() <= EndPhase::awaiting_handlers; }
  bool is_draining() const { return phase() != EndPhase::serving; }
  // Its drain has come to the step at which it takes no more acks.
  bool is_out_of_time() const { return phase() == EndPhase::stopping; }
  void reload(std::shared_ptr<const config::Config> file) {
    file_ = std::move(file);
    shared_->meter->add_names(*file_);
    auto made = std::make_shared<Snapshot>();
    made->generation = shared_->current.generation() + 1;
    made->config = file_;
    made->names = shared_->meter->names();
    made->routing = std::make_unique<config::RoutingTable>(
        file_, [&names = *made->names](const std::string& route) { return names.route(route); });
    made->stores = std::make_unique<Stores>(stores_, file_->claim_check.store);
    shared_->current.set(made);
    for (auto& [id, each] : sessions_) each.session.look_at_configuration();
  }
  // A new process follows its exit.
  void sigterm() {
    if (phase() != EndPhase::serving) return;
    drains_.emplace_back(clock_.now_ms, UINT64_MAX);
    for (const auto& [id, each] : sessions_) shared_->drain.handlers.set(id, {WorkingHandlers::other_queue});
    enter(EndPhase::awaiting_handlers);
    watch_drain(clock_.now_ms);
  }
  uint64_t dropped_publishes() const { return dropped_before_ + shared_->meter->dropped_publishes(); }
  uint64_t lost_no_ack() const { return lost_no_ack_before_ + losses_of(LossKind::no_ack_delivery); }
  // As the present process reports them.
  uint64_t losses_of(LossKind kind) const {
    uint64_t count = 0;
    for (const RecentLosses::Loss& loss : shared_->meter->losses().current())
      count += loss.kind == kind ? loss.count : 0;
    return count;
  }
  void kill() {
    kills_.push_back(clock_.now_ms);
    restart();
  }
  // When it was first killed in that time. UINT64_MAX: it was not.
  uint64_t killed_ms(uint64_t from_ms, uint64_t to_ms) const {
    const auto kill = std::ranges::lower_bound(kills_, from_ms);
    return kill != kills_.end() && *kill <= to_ms ? *kill : UINT64_MAX;
  }
  bool was_draining(uint64_t from_ms, uint64_t to_ms) const {
    return std::ranges::any_of(
        drains_, [&](const auto& each) { return each.first <= to_ms && from_ms <= each.second; });
  }
  bool was_out_of_time(uint64_t at_ms) const {
    const uint64_t stopping_ms = drain_times(file_->limits.drain_timeout_ms).stopping_ms;
    return std::ranges::any_of(
        drains_, [&](const auto& each) { return each.first + stopping_ms <= at_ms && at_ms <= each.second; });
  }
  // After each event, and so between any two turns.
  void check_sessions() {
    for (auto& [id, each] : sessions_) {
      const Relay* const relay = each.has_ended ? nullptr : each.session.lifecycle().relay();
      if (relay != nullptr) assert_channels(relay->channels());
    }
  }
  std::string what_waits() {
    for (auto& [id, each] : sessions_) {
      const Lifecycle& lifecycle = each.session.lifecycle();
      if (lifecycle.state() != Lifecycle::State::running) return "a connection does not open or close";
      if (!lifecycle.relay()->is_drained()) return "a session is not drained";
      if (each.session.memory().held_bytes() != 0) return "a session holds memory";
      if (lifecycle.relay()->wait_reason(WaitDirection::publish) != WaitReason::none)
        return "a session reports a wait of its publishes";
    }
    return {};
  }

  Broker& broker;
  // A real session ticks every few seconds, which hides a wake-up that nobody has asked for.
  uint64_t idle_tick_ms = 5000;

 private:
  // The new process remembers only what its spool has.
  void restart() {
    if (is_draining()) drains_.back().second = clock_.now_ms;
    dropped_before_ = dropped_publishes();
    lost_no_ack_before_ = lost_no_ack();
    sessions_.clear();
    start();
  }
  void start() {
    processes_++;
    shared_ = std::make_unique<Shared>();
    shared_->meter = std::make_unique<Meter>(*file_);
    shared_->budget = std::make_unique<Quota>(file_->limits.inflight_bytes);
    shared_->hop_bodies = std::make_unique<Quota>(file_->limits.inflight_bytes);
    shared_->spare_bodies.set_bytes_max(UINT32_MAX);  // a scratch file would need a thread
    forget_broker_size_limit();                       // which a story's sidecars share
    if (listener_) shared_->add_listener(listener_);
    if (open_spool_) shared_->spool = open_spool_();
    shared_->spoolable_bodies.set_bytes_max(file_->limits.inflight_bytes);
    reload(file_);
  }
  void remove(uint64_t id) {
    sessions_.erase(id);
    shared_->drain.handlers.remove(id);
    shared_->drain.handlers.set_busy_no_ack(id, false);
  }
  EndPhase phase() const { return shared_->drain.phase; }
  void enter(EndPhase next) {
    shared_->drain.phase = next;
    for (auto& [id, each] : sessions_) each.session.drain();
  }
  void watch_drain(uint64_t began_ms) {
    const uint64_t timeout_ms = file_->limits.drain_timeout_ms, passed_ms = clock_.now_ms - began_ms;
    const DrainTimes times = drain_times(timeout_ms);
    const auto has_handler = [](auto& each) { return each.second.session.has_working_handler(); };
    shared_->drain.is_late = passed_ms >= times.late_ms;
    if (is_listening() && std::ranges::none_of(sessions_, has_handler)) enter(EndPhase::settling);
    if (phase() != EndPhase::stopping && passed_ms >= times.stopping_ms) {
      enter(EndPhase::stopping);
      for (auto& [id, each] : sessions_) each.session.stop("the time is up", timeout_ms - passed_ms);
    }
    if (sessions_.empty()) {
      clock_.note("a sidecar has drained");
      return restart();
    }
    clock_.expect(passed_ms < timeout_ms, "a drain outlasts its timeout");
    clock_.after(10, [this, began_ms, process = processes_] {
      if (process == processes_) watch_drain(began_ms);
    });
  }

  Clock& clock_;
  const std::vector<std::shared_ptr<ClaimStore>> stores_;
  const MessageListener listener_;
  const std::function<std::shared_ptr<Spool>()> open_spool_;
  std::shared_ptr<const config::Config> file_;
  uint64_t last_id_, processes_ = 0, dropped_before_ = 0, lost_no_ack_before_ = 0;
  std::vector<uint64_t> kills_;                        // their times
  std::vector<std::pair<uint64_t, uint64_t>> drains_;  // from when until when
  std::unique_ptr<Shared> shared_;
  std::map<uint64_t, HostedSession> sessions_;  // by id
};

}  // namespace bellhop::test::model

// A sidecar in a story: real lifecycles and relays, run as Session and Daemon run them, but on the story's
// clock. A session gets a turn after frames, tasks and a reload, and when the time that it asked for has
// come. A real one also ticks every few seconds, which would hide a wake-up that nobody asked for.
#pragma once

#include "daemon/broker/size_limit.h"
#include "daemon/proxy/channel/dropped_publishes.h"
#include "daemon/proxy/session/lifecycle.h"
#include "proto/reply_codes.h"
#include "test/unit/daemon/proxy/rig.h"
#include "test/unit/daemon/proxy/settle/model_broker.h"
#include "test/unit/daemon/proxy/settle/model_store.h"

namespace bellhop::test::model {

inline std::shared_ptr<const config::Config> config_of(const std::string& pipelines, size_t threshold_bytes) {
  config::Loaded loaded = config::load_text(
      "broker: { url: 'amqp://user:secret@localhost' }\nconsume: { hold_max: 30s }\n"
      "stores: { bucket: { type: memory } }\nclaim_check: { threshold: " +
          std::to_string(threshold_bytes) + " }\npipelines: " + pipelines,
      "test");
  note_size_passed(UINT32_MAX);  // the process would ask only in its first story, so no seed would repeat
  CAPTURE(loaded.errors);
  REQUIRE(loaded.errors.empty());
  return std::make_shared<const config::Config>(std::move(loaded.config));
}

// One client's connection.
class Connection final : private SessionIo, private BrokerLeg {
 public:
  Connection(Clock& clock, Broker& broker, Shared& shared, uint64_t id,
             std::function<void(const Buffer&)> client)
      : peer(broker.connect([this](const Buffer& frames) { receive(from_broker_, frames); })),
        clock_(clock),
        broker_(broker),
        client_(std::move(client)),
        state_(shared, id, Door::unix_socket, "unix uid=1"),
        memory_(*shared.budget, shared.held_for_clients, shared.copies),
        tasks_(std::make_shared<Tasks>(this)) {
    state_.frame_bytes_max = state_.broker_frame_bytes_max = 4096;
    state_.client_channel_max = private_id - 1;
    state_.private_channel_id = private_id;
    state_.broker_version = broker.version;
    state_.has_broker = true;
    lifecycle_.begin_connecting();
    lifecycle_.begin_handshake();
    lifecycle_.open(std::make_unique<Relay>(state_, static_cast<SessionHost&>(*this), memory_, client_outbox_,
                                            broker_outbox_, tasks_));
  }
  ~Connection() { end(); }

  // The client's calls. They take no time, so a sidecar sees its connections' frames in the order sent.
  void send(const Buffer& frames) {
    clock_.after(0, [this, frames] {
      if (has_client_socket_) return receive(from_client_, frames);
      failed_writes++;
    });
  }
  // By connection.close, or by the end of its socket.
  void leave(bool is_orderly) {
    if (is_orderly) return send(method_frame(0, proto::method::connection_close));
    clock_.after(0, [this] {
      if (has_client_socket_) tell([](Lifecycle& each) { each.on_client_socket_end("closed"); });
    });
  }
  void lose_broker() {
    drop();
    tell([](Lifecycle& each) { each.close(proto::reply::connection_forced, "the broker is lost"); });
  }
  void kill() {
    drop();
    end();
  }
  void tell(const std::function<void(Lifecycle&)>& call) {
    if (has_ended()) return;
    call(lifecycle_);
    turn();
  }
  bool has_ended() const { return relay() == nullptr; }
  bool has_working_handler() const { return !has_ended() && lifecycle_.has_working_handler(); }

  std::string what_waits() const {
    if (has_ended()) return {};
    if (lifecycle_.state() != State::running) return "a connection does not close";
    if (!relay()->is_drained()) return "a session is not drained";
    return memory_.held_bytes() == 0 ? "" : "a session holds memory";
  }

  void turn() {
    if (has_ended()) return;
    state_.meter.now_ms = static_cast<uint32_t>(now_ms());
    if (state_.shared.current.generation() != state_.snapshot->generation)
      relay()->use(state_.shared.current.get());
    size_t client_bytes = 0, broker_bytes = 0;
    for (bool again = true; again;) {
      const size_t before = client_bytes + broker_bytes;
      read_client(client_bytes);
      read_broker(broker_bytes);
      if (lifecycle_.state() <= State::close_pending) relay()->pump();
      again = client_bytes + broker_bytes != before &&
              client_bytes + broker_bytes != from_client_.size() + from_broker_.size();
    }
    flush_both();
    from_client_.erase(from_client_.begin(), from_client_.begin() + static_cast<ptrdiff_t>(client_bytes));
    from_broker_.erase(from_broker_.begin(), from_broker_.begin() + static_cast<ptrdiff_t>(broker_bytes));
    if (lifecycle_.state() == State::lingering && from_client_.empty()) lifecycle_.on_input_end();
    lifecycle_.advance();
    lifecycle_.state() == State::finished ? end() : flush_both();
  }

  Broker::Peer& peer;
  uint64_t failed_writes = 0;  // the client's

 private:
  using State = Lifecycle::State;
  static constexpr uint16_t private_id = 200;
  static constexpr uint64_t never = UINT64_MAX;

  struct Tasks final : Executor {
    explicit Tasks(Connection* connection) : owner(connection) {}
    void post(std::function<void()> task) override {
      if (owner == nullptr) return;
      queue.push_back(std::move(task));
      owner->clock_.after(0, [this] {
        if (queue.empty()) return;
        for (const auto& each : std::exchange(queue, {})) each();
        owner->turn();
      });
    }
    Connection* owner;  // null once it has ended
    std::vector<std::function<void()>> queue;
  };

  void receive(Buffer& unread, const Buffer& frames) {
    put(unread, frames);
    turn();
  }
  Relay* relay() const { return lifecycle_.relay(); }
  void read_client(size_t& at) {
    while (lifecycle_.is_relaying() || lifecycle_.is_ending()) {
      if (lifecycle_.is_relaying()) at += relay()->on_whole_publishes(Bytes(from_client_).subspan(at));
      if (at == from_client_.size()) return;
      const proto::Frame frame = proto::split_frame(Bytes(from_client_).subspan(at), 4096).frame;
      if (frame.channel == 0) {
        proto::method_number(frame.payload) == proto::method::connection_close
            ? lifecycle_.on_client_close()
            : lifecycle_.on_client_close_ok();
      } else if (lifecycle_.is_ending()) {
        report_dropped_frame(state_, frame);
      } else if (!relay()->on_client_frame(frame)) {
        return;
      }
      at += frame.raw.size();
    }
  }
  void read_broker(size_t& at) {
    while (at < from_broker_.size() && relay()->has_room_for_deliveries()) {
      const proto::Frame frame = proto::split_frame(Bytes(from_broker_).subspan(at), 4096).frame;
      at += frame.raw.size();
      if (lifecycle_.has_told_end() && (frame.channel != private_id || !is_open())) continue;
      if (!(frame.channel == private_id ? relay()->on_private_frame(frame) : relay()->on_broker_frame(frame)))
        clock_.expect(false, "a relay refuses the broker's '" + shown(frame.raw) + "'");
    }
  }
  void flush_both() {
    flush(Side::broker);
    flush(Side::client);
    relay()->detach_client_frames();
    relay()->detach_broker_frames();
  }
  void tick() {
    check_no_ack_read();
    if (lifecycle_.is_open()) {
      lifecycle_.stop_consumers([this](StoppedConsumers which) {
        relay()->stop_consumers(which);
        if (which == StoppedConsumers::all && lifecycle_.has_input_ended()) relay()->requeue_unanswered();
      });
      if (const auto next_ms = relay()->tick()) wake_within(std::max<uint64_t>(*next_ms, 1));
      if (state_.deliveries_stopped()) wake_within(Lifecycle::closing_tick_ms);
    }
    if (const uint64_t next_ms = lifecycle_.deadlines().next_in_ms(); next_ms != never) wake_within(next_ms);
    turn();
  }
  void end() {
    has_client_socket_ = false;
    tasks_->owner = nullptr;
    tasks_->queue.clear();
    if (!has_ended()) relay()->abandon();
    lifecycle_.release_relay();
    state_.shared.drain.handlers.remove(state_.session_id);
    clock_.expect(memory_.held_bytes() == 0, "a session that has ended holds memory");
  }

  // --- the broker's leg ---
  bool is_open() const override { return state_.has_broker && !has_sent_close_; }
  bool is_over() const override { return !state_.has_broker; }
  bool is_settled() const override { return true; }
  bool has_unsent_publishes() const override { return false; }
  void close(uint64_t wait_ms) override {
    if (!is_open()) return;
    flush(Side::broker);
    has_sent_close_ = true;
    lifecycle_.deadlines().set(Deadline::broker_close, wait_ms);
    broker_.close_connection(peer, [this] {
      drop();
      turn();
    });
  }
  void drop() override {
    if (std::exchange(state_.has_broker, false)) broker_.cut(peer);
    lifecycle_.deadlines().clear(Deadline::broker_close);
  }

  // --- sockets and time ---
  Outbox& outbox(Side side) override { return side == Side::client ? client_outbox_ : broker_outbox_; }
  void flush(Side side) override {
    Buffer frames;
    for (Outbox& out = outbox(side); !out.empty(); out.drop_front(out.front().size()))
      put(frames, out.front());
    if (frames.empty()) return;
    if (side == Side::broker) return broker_.send(peer, frames);
    if (has_client_socket_) clock_.after(1, [this, frames] { client_(frames); });
  }
  void close_socket(Side) override { has_client_socket_ = false; }
  void shut_down_client() override { leave(false); }
  bool has_unread_input() const override { return !from_client_.empty(); }
  bool has_handled_client_up_to(uint64_t) override { return from_client_.empty(); }
  void check_no_ack_read() override { state_.unread_no_ack = 0; }
  void start_heartbeat(Side, uint16_t) override {}
  void connect(const Snapshot&, bool) override {}
  void cancel_connect() override {}
  Result<void> attach_broker(Connected&) override { return {}; }
  void release() override {}
  uint64_t now_ms() const override { return clock_.now_ms(); }
  // As in a session there is one timer: a later wish is forgotten, and must be made again.
  void wake_within(uint64_t ms) override {
    if (tick_at_ms_ <= now_ms() + ms) return;
    tick_at_ms_ = now_ms() + ms;
    clock_.set_timer(ms, [this] {
      if (has_ended() || tick_at_ms_ != now_ms()) return;
      tick_at_ms_ = never;
      tick();
    });
  }
  std::optional<size_t> widen_client_socket() override { return {}; }
  void close_connection(uint16_t, const std::string& text, uint32_t) override { cut_client_off(text); }
  void cut_client_off(const std::string& reason) override {
    clock_.expect(false, "bellhop ends a connection: " + reason);
  }

  Clock& clock_;
  Broker& broker_;
  const std::function<void(const Buffer&)> client_;
  SessionState state_;
  SessionMemory memory_;
  const std::shared_ptr<Tasks> tasks_;
  Buffer from_client_, from_broker_;
  Outbox client_outbox_, broker_outbox_;
  Lifecycle lifecycle_{state_, *this, *this, "peer"};
  uint64_t tick_at_ms_ = never;
  bool has_client_socket_ = true, has_sent_close_ = false;
};

class Sidecar {
 public:
  Sidecar(Clock& clock, Broker& broker, std::shared_ptr<Store> store,
          std::shared_ptr<const config::Config> file)
      : clock_(clock), broker_(broker), store_(std::move(store)), file_(std::move(file)) {
    restart();
  }

  // It lasts as long as the sidecar.
  Connection& connect(std::function<void(const Buffer&)> client) {
    Connection& added = connections_.emplace_back(clock_, broker_, processes_.back(), connections_.size() + 1,
                                                  std::move(client));
    if (!is_listening()) added.kill();
    if (phase() == EndPhase::awaiting_handlers) added.tell(&Lifecycle::drain);
    return added;
  }
  bool is_listening() const { return phase() <= EndPhase::awaiting_handlers; }
  void reload(std::shared_ptr<const config::Config> file) {
    file_ = std::move(file);
    Shared& shared = processes_.back();
    shared.meter->add_names(*file_);
    auto made = std::make_shared<Snapshot>();
    made->generation = shared.current.generation() + 1;
    made->config = file_;
    made->names = shared.meter->names();
    made->routing = std::make_unique<config::RoutingTable>(
        file_, [&names = *made->names](const std::string& route) { return names.route(route); });
    made->stores =
        std::make_unique<Stores>(std::vector<std::shared_ptr<ClaimStore>>{store_}, file_->claim_check.store);
    shared.current.set(made);
    for (Connection& each : connections_) each.turn();
  }
  void cut_connections() {
    for (Connection& each : connections_) each.lose_broker();
  }
  // A new process follows its exit.
  void sigterm() {
    if (phase() != EndPhase::serving) return;
    enter(EndPhase::awaiting_handlers);
    watch_drain(clock_.now_ms());
  }
  uint64_t dropped_publishes() const {
    uint64_t count = 0;
    for (const Shared& each : processes_) count += each.meter->dropped_publishes();
    return count;
  }
  // The new process remembers nothing.
  void restart() {
    for (Connection& each : connections_) each.kill();
    Shared& shared = processes_.emplace_back();
    shared.meter = std::make_unique<Meter>(*file_);
    shared.budget = std::make_unique<Quota>(file_->limits.inflight_bytes);
    shared.hop_bodies = std::make_unique<Quota>(file_->limits.inflight_bytes);
    shared.spare_bodies.set_bytes_max(UINT32_MAX);  // a scratch file would need a thread
    reload(file_);
  }
  std::string what_waits() const {
    for (const Connection& each : connections_) {
      if (std::string what = each.what_waits(); !what.empty()) return what;
    }
    return {};
  }

 private:
  EndPhase phase() const { return processes_.back().drain.phase; }
  void enter(EndPhase next) {
    processes_.back().drain.phase = next;
    for (Connection& each : connections_) each.tell(&Lifecycle::drain);
  }
  void watch_drain(uint64_t began_ms) {
    const uint64_t timeout_ms = file_->limits.drain_timeout_ms, passed_ms = clock_.now_ms() - began_ms;
    const DrainTimes times = drain_times(timeout_ms);
    processes_.back().drain.is_late = passed_ms >= times.late_ms;
    if (is_listening() && std::ranges::none_of(connections_, &Connection::has_working_handler))
      enter(EndPhase::settling);
    if (phase() != EndPhase::stopping && passed_ms >= times.stopping_ms) {
      enter(EndPhase::stopping);
      for (Connection& each : connections_)
        each.tell(
            [left_ms = timeout_ms - passed_ms](Lifecycle& one) { one.stop("the time is up", left_ms); });
    }
    if (std::ranges::all_of(connections_, &Connection::has_ended)) {
      clock_.note("a sidecar has drained");
      return restart();
    }
    clock_.expect(passed_ms < timeout_ms, "a drain outlasts its timeout");
    clock_.after(10, [this, began_ms, process = processes_.size()] {
      if (process == processes_.size()) watch_drain(began_ms);
    });
  }

  Clock& clock_;
  Broker& broker_;
  const std::shared_ptr<Store> store_;
  std::shared_ptr<const config::Config> file_;
  std::list<Shared> processes_;
  std::list<Connection> connections_;
};

}  // namespace bellhop::test::model

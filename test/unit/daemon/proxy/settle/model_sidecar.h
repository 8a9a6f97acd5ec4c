// A sidecar in a story: real relays, each run as Session and Lifecycle run it, but on the story's clock. A
// relay gets a turn after frames, tasks and a reload, and when the time that it asked for has come. A real
// session also ticks every few seconds, which would hide a wake-up that nobody asked for.
#pragma once

#include "test/unit/daemon/proxy/rig.h"
#include "test/unit/daemon/proxy/settle/model_broker.h"

namespace bellhop::test::model {

inline std::shared_ptr<const config::Config> config_of(const std::string& pipelines) {
  config::Loaded loaded = config::load_text(
      "broker: { url: 'amqp://user:secret@localhost' }\nconsume: { hold_max: 30s }\npipelines: " + pipelines,
      "test");
  CAPTURE(loaded.errors);
  REQUIRE(loaded.errors.empty());
  return std::make_shared<const config::Config>(std::move(loaded.config));
}

// One client's connection.
class Connection final : private SessionHost {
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
    relay_.emplace(state_, static_cast<SessionHost&>(*this), memory_, client_outbox_, broker_outbox_, tasks_);
  }
  ~Connection() { end(); }

  // The client's calls. They take no time, so a sidecar sees its connections' frames in the order sent.
  void send(const Buffer& frames) {
    clock_.after(0, [this, frames] { receive(from_client_, frames); });
  }
  // By connection.close, or by the end of its socket.
  void leave(bool is_orderly) {
    clock_.after(0, [this, is_orderly] {
      has_client_left_ = true;
      state_.client_gone = !is_orderly;
      if (!is_orderly) lingers_until_ms_ = now_ms() + linger_ms;
      turn();
    });
  }
  // The broker's leg is lost.
  void cut() {
    broker_.cut(peer);
    end();
  }

  std::string what_waits() const {
    if (!relay_) return {};
    if (has_client_left_) return "a connection does not close";
    if (!relay_->is_drained()) return "a session is not drained";
    return memory_.held_bytes() == 0 ? "" : "a session holds memory";
  }

  void turn() {
    if (!relay_) return;
    state_.meter.now_ms = static_cast<uint32_t>(now_ms());
    if (state_.shared.current.generation() != state_.snapshot->generation)
      relay_->use(state_.shared.current.get());
    size_t client_bytes = 0, broker_bytes = 0;
    for (bool again = true; again;) {
      const size_t before = client_bytes + broker_bytes;
      read_client(client_bytes);
      read_broker(broker_bytes);
      relay_->pump();
      again = client_bytes + broker_bytes != before &&
              client_bytes + broker_bytes != from_client_.size() + from_broker_.size();
    }
    flush();
    from_client_.erase(from_client_.begin(), from_client_.begin() + static_cast<ptrdiff_t>(client_bytes));
    from_broker_.erase(from_broker_.begin(), from_broker_.begin() + static_cast<ptrdiff_t>(broker_bytes));
    if (has_client_left_ && from_client_.empty()) advance_end();
  }

  Broker::Peer& peer;

 private:
  static constexpr uint16_t private_id = 200;
  static constexpr uint64_t linger_ms = 5000, closing_tick_ms = 100, never = UINT64_MAX;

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
  void read_client(size_t& at) {
    while ((at += relay_->on_whole_publishes(Bytes(from_client_).subspan(at))) < from_client_.size()) {
      const proto::Frame frame = proto::split_frame(Bytes(from_client_).subspan(at), 4096).frame;
      if (!relay_->on_client_frame(frame)) return;
      at += frame.raw.size();
    }
  }
  void read_broker(size_t& at) {
    while (at < from_broker_.size() && relay_->has_room_for_deliveries()) {
      const proto::Frame frame = proto::split_frame(Bytes(from_broker_).subspan(at), 4096).frame;
      if (!(frame.channel == private_id ? relay_->on_private_frame(frame) : relay_->on_broker_frame(frame)))
        clock_.expect(false, "a relay refuses the broker's '" + shown(frame.raw) + "'");
      at += frame.raw.size();
    }
  }
  void flush() {
    const auto drained = [](Outbox& outbox) {
      Buffer bytes;
      for (; !outbox.empty(); outbox.drop_front(outbox.front().size())) put(bytes, outbox.front());
      return bytes;
    };
    if (!broker_outbox_.empty()) broker_.send(peer, drained(broker_outbox_));
    if (!client_outbox_.empty())
      clock_.after(1, [this, frames = drained(client_outbox_)] { client_(frames); });
    relay_->detach_client_frames();
    relay_->detach_broker_frames();
  }

  void advance_end() {
    if (!std::exchange(has_input_ended_, true)) relay_->end_of_client_frames();
    state_.deliveries_stopped = state_.client_gone;
    flush();
    if (!relay_->is_settled() && now_ms() < lingers_until_ms_) return;
    broker_.close_connection(peer);
    end();
  }
  void end() {
    tasks_->owner = nullptr;
    tasks_->queue.clear();
    if (relay_) relay_->abandon();
    relay_.reset();
    clock_.expect(memory_.held_bytes() == 0, "a session that has ended holds memory");
  }

  uint64_t now_ms() const override { return clock_.now_ms(); }
  // As in a session there is one timer: a later wish is forgotten, and must be made again.
  void wake_within(uint64_t ms) override {
    if (tick_at_ms_ <= now_ms() + ms) return;
    tick_at_ms_ = now_ms() + ms;
    clock_.set_timer(ms, [this] {
      if (!relay_ || tick_at_ms_ != now_ms()) return;
      tick_at_ms_ = never;
      if (const auto next_ms = relay_->tick()) wake_within(std::max<uint64_t>(*next_ms, 1));
      if (state_.deliveries_stopped) wake_within(closing_tick_ms);
      turn();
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
  std::optional<Relay> relay_;
  uint64_t tick_at_ms_ = never, lingers_until_ms_ = never;
  bool has_client_left_ = false, has_input_ended_ = false;
};

class Sidecar {
 public:
  Sidecar(Clock& clock, Broker& broker, std::shared_ptr<const config::Config> file)
      : clock_(clock), broker_(broker), file_(std::move(file)) {
    restart();
  }

  // It lasts as long as the sidecar.
  Connection& connect(std::function<void(const Buffer&)> client) {
    return connections_.emplace_back(clock_, broker_, processes_.back(), connections_.size() + 1,
                                     std::move(client));
  }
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
        std::make_unique<Stores>(std::vector<std::shared_ptr<ClaimStore>>{}, file_->claim_check.store);
    shared.current.set(made);
    for (Connection& each : connections_) each.turn();
  }
  void cut_connections() {
    for (Connection& each : connections_) each.cut();
  }
  // The new process remembers nothing.
  void restart() {
    cut_connections();
    Shared& shared = processes_.emplace_back();
    shared.meter = std::make_unique<Meter>(*file_);
    shared.budget = std::make_unique<Quota>(file_->limits.inflight_bytes);
    shared.hop_bodies = std::make_unique<Quota>(file_->limits.inflight_bytes);
    reload(file_);
  }
  std::string what_waits() const {
    for (const Connection& each : connections_) {
      if (std::string what = each.what_waits(); !what.empty()) return what;
    }
    return {};
  }

 private:
  Clock& clock_;
  Broker& broker_;
  std::shared_ptr<const config::Config> file_;
  std::list<Shared> processes_;
  std::list<Connection> connections_;
};

}  // namespace bellhop::test::model

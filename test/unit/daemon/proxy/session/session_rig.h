// A session's lifecycle and upstream with buffers in place of sockets, and a clock that a test moves.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/proxy/session/spooling_upstream.h"
#include "test/unit/daemon/proxy/rig.h"

namespace bellhop::test {

// Remembers facts, and holds no message.
class EmptySpool : public Spool, private SpoolLane {
 public:
  SpoolLane& lane(const std::string&) override { return *this; }
  bool is_nearly_full() const override { return false; }
  BrokerMemory& broker_memory() override { return memory_; }
  std::optional<Buffer> fact(const std::string& name) const override {
    const auto found = facts_.find(name);
    return found == facts_.end() ? std::nullopt : std::optional(found->second);
  }
  void note_fact(const std::string& name, Buffer value) override {
    facts_.erase(name);
    if (!value.empty()) facts_.emplace(name, std::move(value));
  }

 private:
  bool is_in_use() const override { return false; }
  void append(std::vector<SpooledPublish>, std::shared_ptr<Executor>,
              std::function<void(Result<void>)>) override {
    FAIL("nothing is spooled here");
  }

  std::map<std::string, Buffer> facts_;
  BrokerMemory memory_{*this};
};

inline Buffer connection_start(std::string_view mechanisms = "PLAIN") {
  return method_frame(0, proto::method::connection_start, [&](Buffer& out) {
    put_u16(out, 9);
    put_u32(out, 0);
    for (const std::string_view text : {mechanisms, std::string_view("en_US")}) {
      put_u32(out, static_cast<uint32_t>(text.size()));
      put(out, as_bytes(text));
    }
  });
}
inline Buffer connection_start_ok(const std::string& user = "guest", const std::string& password = "guest") {
  Buffer out;
  proto::put_start_ok(out, {Buffer(4, 0), "PLAIN", '\0' + user + '\0' + password, "en_US"});
  return out;
}
inline Buffer connection_tune(uint32_t number, const proto::Tune& tune = {100, 131072, 60}) {
  Buffer out;
  proto::put_tune(out, number, tune);
  return out;
}
inline Buffer connection_open(std::string_view vhost = "/") {
  Buffer out;
  proto::put_open(out, vhost);
  return out;
}
inline Buffer connection_open_ok() {
  return named(0, proto::method::connection_open_ok, "");
}
inline Buffer connection_close(uint16_t code, std::string_view text) {
  Buffer out;
  proto::put_close(out, proto::method::connection_close, 0, {code, text, 0, 0});
  return out;
}
inline Buffer connection_close_ok() {
  return method_frame(0, proto::method::connection_close_ok);
}

class SessionRig final : public SessionIo {
  Rig base_;  // for what all sessions share
  std::array<Outbox, 2> outboxes_;

 public:
  using State = Lifecycle::State;
  static constexpr const char* own_login =
      "broker: { url: amqp://localhost, username: own, password: secret }\n";

  explicit SessionRig(const std::string& yaml = "broker: { url: amqp://localhost }\n",
                      std::shared_ptr<Spool> spool = nullptr, const config::TcpListen* tcp = nullptr)
      : session(configure(yaml, std::move(spool)), 2, Door::unix_socket, "peer"),
        upstream(make_upstream({session, *base_.memory, *this, lifecycle, base_.tasks, tcp})),
        lifecycle(session, *this, *upstream, "peer") {
    lifecycle.deadlines().set(Deadline::client, session.config().limits.handshake_timeout_ms);
  }

  State state() const { return lifecycle.state(); }
  ScriptedStore& store() { return *base_.first; }

  void greet() {
    lifecycle.begin_connecting();
    upstream->connect();
  }
  void reach_broker() {
    REQUIRE(std::exchange(is_connecting, false));
    upstream->on_connected(Connected{FileDescriptor(), &session.config().broker.urls.front(), nullptr});
    turn();
  }
  void miss_broker() {
    REQUIRE(std::exchange(is_connecting, false));
    upstream->on_connected(Error{"refused"});
    turn();
  }
  // Up to the client's connection.open.
  void ask_to_open() {
    greet();
    reach_broker();
    broker(connection_start());
    client(connection_start_ok());
    broker(connection_tune(proto::method::connection_tune));
    client(joined({connection_tune(proto::method::connection_tune_ok, {10, 4096, 0}), connection_open()}));
  }
  // A running session with channel 1. Nothing waits in the outboxes.
  void open() {
    ask_to_open();
    broker(connection_open_ok());
    client(named(1, proto::method::channel_open, ""));
    broker(method_frame(1, proto::method::channel_open_ok, [](Buffer& out) { put_u32(out, 0); }));
    REQUIRE(state() == State::running);
    to_client();
    to_broker();
  }

  // The client or the broker says this, and a turn follows.
  void client(const Buffer& frames) {
    const std::vector<Buffer> each = split(frames);
    for (const Buffer& raw : each) {
      const proto::Frame frame = proto::whole_frame(raw);
      if (frame.channel != 0) {
        REQUIRE(lifecycle.relay()->on_client_frame(frame));
      } else if (method_of(frame) == proto::method::connection_close) {
        lifecycle.on_client_close();
      } else if (method_of(frame) == proto::method::connection_close_ok) {
        lifecycle.on_client_close_ok();
      } else {
        upstream->handshake().on_client(frame);
      }
    }
    turn();
  }
  void broker(const Buffer& frames) {
    const std::vector<Buffer> each = split(frames);
    for (const Buffer& raw : each) {
      const proto::Frame frame = proto::whole_frame(raw);
      REQUIRE((spooling != nullptr ? spooling->on_spooling_frame(frame) : upstream->on_frame(frame)));
    }
    turn();
  }
  // No other session has a working handler.
  void drain() {
    session.shared.drain.phase = EndPhase::settling;
    lifecycle.drain();
  }
  void wait_ms(uint64_t ms) {
    now_ += ms;
    turn();
  }
  void turn() {
    if (state() == State::finished) return;
    while (base_.tasks->run()) {
    }
    if (spooling != nullptr) spooling->begin_turn();
    if (spooling != nullptr && lifecycle.relay() == nullptr) spooling->play_broker();
    if (Relay* const relay = lifecycle.relay()) {
      relay->pump();
      if (spooling != nullptr) spooling->pump(true);
      if (spooling != nullptr) spooling->hand_over_answers();
      relay->detach_client_frames();
      relay->detach_broker_frames();
    }
    for (Outbox& outbox : outboxes_) outbox.own();
    lifecycle.advance();
  }

  // What was written to a side since the last call: as text, or frame by frame.
  std::string to_client() { return taken(outbox(Side::client)); }
  std::string to_broker() { return taken(outbox(Side::broker)); }
  std::vector<Buffer> frames_to(Side side) {
    Buffer bytes;
    for (Outbox& out = outbox(side); !out.empty(); out.drop_front(out.front().size()))
      put(bytes, out.front());
    return split(bytes);
  }
  Outbox& outbox(Side side) override { return outboxes_[side == Side::broker ? 1 : 0]; }

  SessionState session;
  std::unique_ptr<Upstream> upstream;
  SpoolingUpstream* const spooling = dynamic_cast<SpoolingUpstream*>(upstream.get());
  Lifecycle lifecycle;
  bool is_connecting = false, has_broker_socket = false, has_client_socket = true, sent_fin = false;
  bool is_released = false;

 private:
  Shared& configure(const std::string& yaml, std::shared_ptr<Spool> spool) {
    const std::string rule = "claim_check: { store: first, threshold: 1KiB, inline_fallback: 0 }\n";
    config::Loaded loaded = config::load_text(yaml + "stores: { first: { type: memory } }\n" + rule, "test");
    CAPTURE(loaded.errors);
    REQUIRE(loaded.errors.empty());
    base_.shared.current.set(
        base_.snapshot_of(std::make_shared<const config::Config>(std::move(loaded.config)), {base_.first}));
    base_.shared.spool = std::move(spool);
    return base_.shared;
  }

  uint64_t now_ms() const override { return now_; }
  void wake_within(uint64_t) override {}
  std::optional<size_t> widen_client_socket() override { return {}; }
  void close_connection(uint16_t code, const std::string& text, uint32_t method) override {
    lifecycle.close(code, text, method);
  }
  void cut_client_off(const std::string& reason) override { lifecycle.cut_client_off(reason); }
  void flush(Side side) override { outbox(side).own(); }
  void start_heartbeat(Side, uint16_t) override {}
  void close_socket(Side side) override {
    (side == Side::client ? has_client_socket : has_broker_socket) = false;
  }
  void shut_down_client() override { sent_fin = true; }
  void connect(const Snapshot&, bool) override { is_connecting = true; }
  void cancel_connect() override { is_connecting = false; }
  Result<void> attach_broker(Connected&) override {
    has_broker_socket = true;
    return {};
  }
  void release() override { is_released = true; }

  uint64_t now_ = 1'000'000;
};

}  // namespace bellhop::test

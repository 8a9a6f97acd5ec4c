// A session from its first byte on. A test plays its client and its broker, and moves its clock.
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
  SpoolLane& guest_lane(const std::string&) override { return *this; }
  bool is_nearly_full() const override { return false; }
  bool has_room_for_guests(uint64_t /*bytes*/) const override { return true; }
  BrokerMemory& broker_memory() override { return memory_; }
  std::optional<Buffer> fact(const std::string& name) const override {
    const auto found = facts_.find(name);
    return found == facts_.end() ? std::nullopt : std::optional(found->second);
  }
  void note_fact(const std::string& name, Buffer value) override {
    facts_.erase(name);
    if (!value.empty()) facts_.emplace(name, std::move(value));
  }

  using Appended = std::function<void(AppendResult)>;
  std::function<void(const Appended&)> on_append = [](const Appended&) { FAIL("nothing is spooled here"); };

 private:
  bool is_in_use() const override { return false; }
  void append(std::vector<SpooledPublish>, std::shared_ptr<Executor>, Appended done) override {
    on_append(done);
  }

  std::map<std::string, Buffer> facts_;
  BrokerMemory memory_{*this};
};

class SessionRig {
  Rig base_;  // for what all sessions share
  model::Clock clock_;
  std::array<Outbox, 2> received_;  // by each side
  std::weak_ptr<model::BrokerSearch> search_;
  std::shared_ptr<model::Wire> client_wire_ = make_wire(Side::client), broker_wire_;
  model::HostedSession hosted_;

 public:
  using State = Lifecycle::State;
  static constexpr const char* own_login =
      "broker: { url: amqp://localhost, username: own, password: secret }\n";

  explicit SessionRig(const std::string& yaml = "broker: { url: amqp://localhost }\n",
                      std::shared_ptr<Spool> spool = nullptr, const config::TcpListen* tcp = nullptr)
      : hosted_(
            clock_, configure(yaml, std::move(spool)), 2, client_wire_,
            [this](const auto& search) { search_ = search; }, tcp) {
    turn();
  }

  State state() const { return lifecycle.state(); }
  ScriptedStore& store() { return *base_.first; }
  bool is_connecting() const { return !search_.expired(); }
  bool has_socket(Side side) const { return wire(side) != nullptr && !wire(side)->is_closed(); }
  bool sent_fin() const { return client_wire_->is_shut(); }
  bool is_released() const { return hosted_.has_ended; }

  void greet() { client(greeting_header()); }
  void reach_broker() {
    REQUIRE(is_connecting());
    broker_wire_ = make_wire(Side::broker);
    search_.lock()->succeed(broker_wire_);
    turn();
  }
  void miss_broker() {
    REQUIRE(is_connecting());
    search_.lock()->fail();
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

  // The client or the broker says this, and the session does all that it can.
  void client(const Buffer& bytes) {
    client_wire_->write(bytes);
    turn();
  }
  void broker(const Buffer& bytes) {
    broker_wire_->write(bytes);
    turn();
  }
  // That side's socket breaks.
  void lose(Side side) {
    wire(side)->reset();
    turn();
  }
  // No other session has a working handler.
  void drain() {
    session.shared.drain.phase = EndPhase::settling;
    hosted_.session.drain();
    turn();
  }
  void stop(uint64_t within_ms) {
    hosted_.session.stop("now", within_ms);
    turn();
  }
  // An open broker goes on with its heartbeats meanwhile.
  void wait_ms(uint64_t ms) {
    if (!is_released() && upstream().is_open())
      broker_wire_->write({std::begin(proto::heartbeat_frame), std::end(proto::heartbeat_frame)});
    clock_.now_ms += ms;
    turn();
  }
  void turn() {
    hosted_.session.look_at_configuration();
    hosted_.loop.settle();
  }

  // What was written to a side since the last call: as text, or frame by frame.
  std::string to_client() { return taken(received(Side::client)); }
  std::string to_broker() { return taken(received(Side::broker)); }
  std::vector<Buffer> frames_to(Side side) {
    Buffer bytes;
    for (Outbox& out = received(side); !out.empty(); out.drop_front(out.front().size()))
      put(bytes, out.front());
    return split(bytes);
  }

  // Precondition: !is_released().
  Upstream& upstream() { return hosted_.session.upstream(); }
  SessionState& session = hosted_.session.state();
  Lifecycle& lifecycle = hosted_.session.lifecycle();

 private:
  Outbox& received(Side side) { return received_[side == Side::broker ? 1 : 0]; }
  const std::shared_ptr<model::Wire>& wire(Side side) const {
    return side == Side::client ? client_wire_ : broker_wire_;
  }
  std::shared_ptr<model::Wire> make_wire(Side side) {
    auto made = std::make_shared<model::Wire>(clock_, "");
    made->on_frame = [this, side](const proto::Frame& frame) {
      if (frame.type != proto::frame_heartbeat) received(side).append(frame.raw);
    };
    return made;
  }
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
};

}  // namespace bellhop::test

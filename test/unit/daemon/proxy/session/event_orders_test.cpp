// Lifecycle, Upstream and Handshake abort the process at a transition that they do not allow. These tests
// give them events in random orders.
#include <spdlog/spdlog.h>

#include <functional>
#include <random>

#include "test/unit/daemon/proxy/session/session_rig.h"

namespace bellhop::test {

namespace {

using proto::method::connection_tune_ok;

class RandomSession {
 public:
  // Plays the first `steps` of a session's usual course.
  RandomSession(std::shared_ptr<Spool> spool, size_t steps) : rig(SessionRig::own_login, std::move(spool)) {
    if (steps == 1) rig.greet();
    if (steps == 2) rig.ask_to_open();
    if (steps >= 3) rig.open();
    if (steps == 4) rig.client(publish(1, "", "q", std::string(3000, 'x')));
    if (steps == 5) {
      rig.client(consume(1, "q", "c"));
      rig.broker(named(1, proto::method::basic_consume_ok, "c"));
      rig.broker(half_of(deliver(1, "c", 1, "abcdefgh")));
    }
  }
  static constexpr size_t steps_max = 5;

  // Returns the name of the event that happened.
  const char* take_step(std::mt19937& random) {
    Lifecycle& lifecycle = rig.lifecycle;
    const Upstream& upstream = rig.upstream();
    const bool has_client = rig.has_socket(Side::client) && !client_ended_;
    const Event events[] = {
        {"greeting", rig.state() == State::greeting, [&] { rig.greet(); }},
        {"refusal", rig.state() == State::greeting, [&] { rig.client(Buffer(8, 'x')); }},
        {"client's login", rig.state() == State::handshake && reads_client(), [&] { log_client_in(); }},
        {"client's close", reads_client(), [&] { rig.client(connection_close(200, "bye")); }},
        {"client's close-ok", reads_client(), [&] { rig.client(connection_close_ok()); }},
        {"client's wrong method", reads_client(), [&] { rig.client(ack(0, 1)); }},
        {"client's broken frame", reads_client(), [&] { rig.client(Buffer(8, 0xFF)); }},
        {"client's end", has_client, [&] { end_client(); }},
        {"client's silence", lifecycle.is_open() && lifecycle.is_client_open() && !rig.session.client_gone,
         [&] { lifecycle.on_client_silent("silent"); }},
        {"cut", lifecycle.relay() != nullptr, [&] { lifecycle.cut_client_off("broke off"); }},
        {"broker reached", rig.is_connecting(), [&] { rig.reach_broker(); }},
        {"broker missed", rig.is_connecting(), [&] { rig.miss_broker(); }},
        {"broker's login", reads_broker(), [&] { log_broker_in(); }},
        {"broker's close", reads_broker(), [&] { rig.broker(connection_close(541, "INTERNAL_ERROR")); }},
        {"broker's shutdown", reads_broker(),
         [&] { rig.broker(connection_close(320, "with reason 'shutdown'")); }},
        {"broker's close-ok", upstream.state() == Upstream::State::close_sent,
         [&] { rig.broker(connection_close_ok()); }},
        {"broker's broken frame", reads_broker(), [&] { rig.broker(Buffer(8, 0xFF)); }},
        {"broker's end", rig.has_socket(Side::broker), [&] { rig.lose(Side::broker); }},
        {"drain", true, [&] { rig.drain(); }},
        {"stop", true, [&] { rig.stop(900); }},
        {"100 ms", true, [&] { rig.wait_ms(100); }},
        {"2 s", true, [&] { rig.wait_ms(2000); }},
    };
    for (;;) {
      const Event& event = events[random() % std::size(events)];
      if (!event.is_possible) continue;
      event.happen();
      rig.turn();
      return event.name;
    }
  }

  void end_client() {
    if (rig.has_socket(Side::client) && !std::exchange(client_ended_, true)) rig.lose(Side::client);
  }

  SessionRig rig;

 private:
  using State = Lifecycle::State;
  struct Event {
    const char* name;
    bool is_possible;
    std::function<void()> happen;
  };

  bool reads_client() {
    if (client_ended_ || rig.is_released()) return false;
    if (rig.state() == State::handshake) return rig.upstream().handshake().awaits_client();
    return rig.lifecycle.is_relaying() || rig.state() == State::close_pending ||
           rig.state() == State::close_sent;
  }
  bool reads_broker() const { return !rig.is_released() && rig.has_socket(Side::broker); }

  void log_client_in() {
    for (const Buffer& frame :
         {connection_start_ok(), connection_tune(connection_tune_ok, {10, 4096, 0}), connection_open()}) {
      if (rig.state() == State::handshake && reads_client()) rig.client(frame);
    }
  }
  void log_broker_in() {
    for (const Buffer& frame :
         {connection_start(), connection_tune(proto::method::connection_tune), connection_open_ok()}) {
      if (reads_broker()) rig.broker(frame);
    }
  }

  bool client_ended_ = false;
};

struct SilentLog {
  SilentLog() { spdlog::set_level(spdlog::level::off); }
  ~SilentLog() { spdlog::set_level(level); }
  const spdlog::level::level_enum level = spdlog::get_level();
};

}  // namespace

TEST_CASE_METHOD(SilentLog, "after any order of events, a session whose client is gone ends", "[lifecycle]") {
  const auto spool = GENERATE(false, true) ? std::make_shared<EmptySpool>() : nullptr;
  for (unsigned seed = 0; seed < 1500; ++seed) {
    CAPTURE(seed, spool != nullptr);
    std::mt19937 random(seed);
    RandomSession session(spool, seed % (RandomSession::steps_max + 1));
    std::string events;
    for (int step = 0; step < 10 && !session.rig.is_released(); ++step)
      events.append(session.take_step(random)).append(", ");
    if (!session.rig.is_released()) session.end_client();
    for (int wait = 0; wait < 6; ++wait) session.rig.wait_ms(5000);
    // An upload that never ends keeps its session until a stop.
    if (!session.rig.is_released() && !session.rig.store().puts.empty()) session.rig.stop(900);
    for (int wait = 0; wait < 3; ++wait) session.rig.wait_ms(500);
    CAPTURE(events);
    REQUIRE(session.rig.is_released());
  }
}

}  // namespace bellhop::test

#include "daemon/proxy/session/upstream.h"

#include "test/unit/daemon/proxy/session/session_rig.h"

namespace bellhop::test {

namespace {

constexpr const char* shutdown_text =
    "CONNECTION_FORCED - broker forced connection closure with reason 'shutdown'";

// The spool of a bellhop that has had a session in the virtual host "/".
std::shared_ptr<EmptySpool> used_spool() {
  auto spool = std::make_shared<EmptySpool>();
  SessionRig(SessionRig::own_login, spool).open();
  return spool;
}

void answer_rejoin(SessionRig& rig, const proto::Tune& tune = {100, 131072, 60}) {
  rig.reach_broker();
  REQUIRE(rig.upstream().state() == Upstream::State::rejoining);
  rig.broker(connection_start());
  rig.broker(connection_tune(proto::method::connection_tune, tune));
}

void open_offline(SessionRig& rig, std::string_view vhost) {
  rig.client(connection_start_ok());
  rig.client(
      joined({connection_tune(proto::method::connection_tune_ok, {10, 4096, 0}), connection_open(vhost)}));
}

}  // namespace

TEST_CASE("a direct upstream ends the session with its broker", "[upstream]") {
  SessionRig rig;
  rig.open();
  SECTION("a close is answered, and relayed as it is") {
    rig.broker(connection_close(320, shutdown_text));
    CHECK(rig.to_broker() == "0 close-ok");
    CHECK(rig.frames_to(Side::client) == std::vector<Buffer>{connection_close(320, shutdown_text)});
  }
  SECTION("a loss is 320") {
    rig.lose(Side::broker);
    CHECK(rig.to_client() == "0 close 320");
  }
  SECTION("a broken frame is 541") {
    rig.broker(Buffer(8, 0xFF));
    CHECK(rig.to_client() == "0 close 541");
  }
  CHECK((rig.upstream().is_over() && !rig.has_socket(Side::broker) &&
         rig.state() == Lifecycle::State::close_sent));
}

TEST_CASE("without a broker or a spool the client's socket closes", "[upstream]") {
  SessionRig rig(SessionRig::own_login, nullptr);
  rig.greet();
  rig.miss_broker();
  CHECK((rig.is_released() && rig.to_client().empty()));
}

TEST_CASE("a spool that has never seen a broker tells the client why it is not served", "[upstream]") {
  SessionRig rig(SessionRig::own_login, std::make_shared<EmptySpool>());
  rig.greet();
  rig.miss_broker();
  open_offline(rig, "/");
  CHECK(rig.to_client() == "0 start, 0 tune, 0 close 541");
}

TEST_CASE("a channel's frame before open-ok breaks the protocol", "[upstream]") {
  SessionRig rig;
  rig.ask_to_open();
  rig.to_client();
  rig.broker(ack(1, 1));
  CHECK(rig.to_client() == "0 close 541");
}

TEST_CASE("a spooling upstream outlasts its broker, and opens the channels again", "[upstream]") {
  SessionRig rig(SessionRig::own_login, std::make_shared<EmptySpool>());
  rig.open();
  SECTION("lost") {
    rig.lose(Side::broker);
  }
  SECTION("shut down") {
    rig.broker(connection_close(320, shutdown_text));
  }
  rig.to_broker();
  CHECK((rig.upstream().state() == Upstream::State::away && !rig.is_connecting()));

  rig.wait_ms(2000);
  rig.miss_broker();
  rig.wait_ms(2000);
  rig.reach_broker();
  rig.wait_ms(rig.session.config().limits.handshake_timeout_ms);  // this one is silent
  CHECK((rig.upstream().state() == Upstream::State::away && !rig.has_socket(Side::broker)));

  rig.wait_ms(2000);
  answer_rejoin(rig);
  rig.broker(connection_open_ok());
  CHECK(rig.upstream().is_open());
  CHECK(rig.to_broker() == "0 start-ok, 0 tune-ok, 0 open, 1 open");
  CHECK((rig.state() == Lifecycle::State::running && rig.to_client().empty()));
}

TEST_CASE("a spooling upstream ends a session that cannot stay", "[upstream]") {
  SessionRig rig(SessionRig::own_login, std::make_shared<EmptySpool>());
  rig.open();
  SECTION("an operator closes it") {
    rig.broker(connection_close(320, "CONNECTION_FORCED - go away"));
  }
  SECTION("a publish without confirms may be lost") {
    rig.client(publish(1, "", "q", "body"));
    rig.lose(Side::broker);
  }
  SECTION("the broker returns with a smaller frame_max") {
    rig.lose(Side::broker);
    rig.wait_ms(2000);
    answer_rejoin(rig, {100, 4096, 60});
  }
  rig.turn();
  CHECK(rig.to_client() == "0 close 320");
  CHECK((rig.upstream().is_over() && !rig.is_connecting()));
}

TEST_CASE("a spooling upstream opens a known virtual host without a broker", "[upstream]") {
  SessionRig rig(SessionRig::own_login, used_spool());
  rig.greet();
  SECTION("the broker refuses") {
    rig.miss_broker();
  }
  SECTION("the broker is silent") {
    rig.wait_ms(2000);
  }
  open_offline(rig, "/");
  CHECK(rig.to_client() == "0 start, 0 tune, 0 open-ok");
  CHECK((rig.state() == Lifecycle::State::running && rig.is_connecting()));

  rig.client(connection_close(200, "bye"));
  CHECK(rig.to_client() == "0 close-ok");
  CHECK_FALSE(rig.is_connecting());
}

TEST_CASE("an unknown virtual host waits for a broker", "[upstream]") {
  SessionRig rig(SessionRig::own_login, used_spool());
  rig.greet();
  rig.miss_broker();
  open_offline(rig, "new");
  CHECK(rig.to_client() == "0 start, 0 tune");

  SECTION("one comes") {
    answer_rejoin(rig);
    rig.broker(connection_open_ok());
    CHECK(rig.to_client() == "0 open-ok");
  }
  SECTION("none comes") {
    rig.wait_ms(rig.session.config().broker.connect_timeout_ms);
    CHECK(rig.to_client() == "0 close 541");
  }
}

}  // namespace bellhop::test

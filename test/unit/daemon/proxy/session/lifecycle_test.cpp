#include "daemon/proxy/session/lifecycle.h"

#include "test/unit/daemon/proxy/session/session_rig.h"

namespace bellhop::test {

namespace {

using State = Lifecycle::State;

// A publish whose payload is on its way to the store.
void begin_upload(SessionRig& rig) {
  rig.client(publish(1, "", "q", std::string(3000, 'x')));
  REQUIRE(rig.store().puts.size() == 1);
}

void begin_delivery(SessionRig& rig) {
  rig.client(consume(1, "q", "c"));
  rig.broker(joined({named(1, proto::method::basic_consume_ok, "c"), deliver(1, "c", 1, "body")}));
  rig.to_client();
  rig.to_broker();
}

}  // namespace

TEST_CASE("a session's states lead forward, but for the end of a rest", "[lifecycle]") {
  for (int from = 0; from <= static_cast<int>(State::finished); ++from) {
    for (int to = 0; to <= from; ++to) {
      const bool ends_rest =
          State{from} == State::resting && State{to} <= State::lingering && State{to} >= State::running;
      CHECK(Lifecycle::allows(State{from}, State{to}) == ends_rest);
    }
  }
  CHECK_FALSE(Lifecycle::allows(State::running, State::finished));
  CHECK_FALSE(Lifecycle::allows(State::running, State::close_relayed));
}

TEST_CASE("a client's close waits for its uploads, and is answered after the broker's answer",
          "[lifecycle]") {
  SessionRig rig;
  rig.open();
  begin_upload(rig);
  rig.client(connection_close(200, "bye"));
  CHECK(rig.state() == State::client_closing);
  CHECK(rig.to_broker().empty());

  rig.store().store(0, "key");
  rig.turn();
  CHECK(rig.state() == State::close_relayed);
  const std::vector<Buffer> sent = rig.frames_to(Side::broker);
  CHECK(shown(sent.front()) == "1 publish /q");
  CHECK(sent.back() == connection_close(200, "Goodbye"));
  CHECK(rig.to_client().empty());

  SECTION("the broker answers") {
    rig.broker(connection_close_ok());
  }
  SECTION("the broker stays silent") {
    rig.wait_ms(5000);
    CHECK((rig.sent_fin() && rig.has_socket(Side::broker)));  // it may not have read the publish yet
    rig.broker(connection_close_ok());
  }
  CHECK(rig.to_client() == "0 close-ok");
  CHECK((rig.sent_fin() && rig.lifecycle.is_leaving() && !rig.has_socket(Side::broker)));
  rig.wait_ms(1999);
  CHECK(rig.state() == State::close_answered);
  rig.wait_ms(1);
  CHECK(rig.is_released());
}

TEST_CASE("a lost client's upload is waited for until a stop", "[lifecycle]") {
  SessionRig rig;
  rig.open();
  begin_upload(rig);
  rig.lose(Side::client);
  rig.wait_ms(600'000);
  CHECK(rig.state() == State::lingering);
  CHECK((rig.session.deliveries_stopped() && !rig.session.ending));

  SECTION("it ends in time") {
    rig.store().store(0, "key");
    rig.turn();
    const std::vector<Buffer> sent = rig.frames_to(Side::broker);
    REQUIRE(sent.size() == 4);
    CHECK(shown(sent.back()) == "0 close 200");
  }
  SECTION("it does not") {
    rig.stop(900);
    rig.wait_ms(449);
    CHECK(rig.to_broker().empty());
    rig.wait_ms(1);
    CHECK(rig.to_broker() == "0 close 200");
  }
  CHECK(rig.state() == State::client_closed);
  rig.broker(connection_close_ok());
  CHECK(rig.is_released());
}

TEST_CASE("a blocked broker is dropped when it empties a lasting queue for nobody", "[lifecycle]") {
  const bool is_blocked = GENERATE(true, false);
  const std::string queue = GENERATE("jobs", "temporary", "amq.rabbitmq.reply-to");
  CAPTURE(is_blocked, queue);
  SessionRig rig;
  rig.open();
  rig.session.shared.temporary_queues.add(rig.session.queue_hash("temporary"));
  rig.client(joined({consume(1, queue, "c", true), publish(1, "", "results", "body")}));
  rig.broker(named(1, proto::method::basic_consume_ok, "c"));
  if (is_blocked) rig.broker(named(0, proto::method::connection_blocked, "low on memory"));
  SECTION("the client has left") {
    rig.lose(Side::client);
  }
  SECTION("the sidecar stops") {
    rig.stop(900);
    if (rig.lifecycle.is_open()) rig.wait_ms(450);
  }
  SECTION("the client has left, and its publish still waits") {
    if (is_blocked) rig.broker(method_frame(0, proto::method::connection_unblocked));
    begin_upload(rig);
    if (is_blocked) rig.broker(named(0, proto::method::connection_blocked, "low on memory"));
    rig.lose(Side::client);
  }
  for (uint64_t tag = 1; tag <= 100; ++tag) {
    REQUIRE(rig.has_socket(Side::broker));
    rig.broker(deliver(1, "c", tag, "lost"));
  }
  CHECK(rig.has_socket(Side::broker) == !(is_blocked && queue == "jobs"));
}

TEST_CASE("bellhop's close goes to both sides once, and the session ends when both are done", "[lifecycle]") {
  SessionRig rig;
  rig.open();
  rig.lifecycle.close(504, "CHANNEL_ERROR");
  rig.lifecycle.close(541, "INTERNAL_ERROR");
  rig.turn();
  CHECK(rig.to_client() == "0 close 504");
  CHECK(rig.to_broker() == "0 close 200");
  rig.broker(connection_close_ok());
  CHECK(rig.state() == State::close_sent);

  SECTION("the client answers") {
    rig.client(connection_close_ok());
  }
  SECTION("the client's close crosses it") {
    rig.client(connection_close(200, "bye"));
    CHECK(rig.to_client() == "0 close-ok");
    rig.lose(Side::client);
    rig.turn();
  }
  SECTION("the client stays silent") {
    rig.wait_ms(5000);
  }
  SECTION("a drain shortens the wait") {
    rig.drain();
    rig.wait_ms(1000);
  }
  SECTION("a stop shortens it to a third of its time") {
    rig.stop(300);
    rig.wait_ms(100);
  }
  CHECK(rig.is_released());
}

TEST_CASE("a close never stands inside a content", "[lifecycle]") {
  SessionRig rig;
  rig.open();
  rig.client(consume(1, "q", "c"));
  rig.broker(named(1, proto::method::basic_consume_ok, "c"));
  rig.to_client();
  rig.broker(half_of(deliver(1, "c", 1, "abcdefgh")));
  CHECK(rig.to_client() == "1 deliver 1, 1 header 8, 1 body abcd");
  rig.lifecycle.close(504, "CHANNEL_ERROR");
  rig.turn();
  CHECK(rig.state() == State::close_pending);

  SECTION("it follows the last frame") {
    rig.broker(body_frame(1, "efgh"));
    CHECK(rig.to_client() == "1 body efgh, 0 close 504");
  }
  SECTION("the socket closes if the rest does not come") {
    rig.wait_ms(5000);
    CHECK((rig.to_client().empty() && !rig.has_socket(Side::client)));
  }
  SECTION("or cannot come") {
    rig.lose(Side::broker);
    rig.turn();
    CHECK((rig.to_client().empty() && rig.is_released()));
  }
}

TEST_CASE("a drained session closes a rest after its last answer", "[lifecycle]") {
  SessionRig rig;
  rig.open();
  begin_delivery(rig);
  rig.drain();
  rig.wait_ms(60'000);
  CHECK(rig.state() == State::running);

  rig.client(ack(1, 1));
  CHECK(rig.state() == State::resting);
  rig.wait_ms(Lifecycle::rest_ms - 1);
  rig.broker(method_frame(1, proto::method::basic_qos_ok));
  rig.to_client();
  rig.wait_ms(Lifecycle::rest_ms - 1);
  CHECK(rig.state() == State::resting);
  rig.wait_ms(1);
  CHECK(rig.to_client() == "0 close 320");
}

TEST_CASE("a stop closes a session that has unacknowledged deliveries", "[lifecycle]") {
  SessionRig rig;
  rig.open();
  begin_delivery(rig);
  rig.stop(900);
  rig.wait_ms(0);
  CHECK(rig.to_client() == "0 close 320");
  rig.wait_ms(299);
  CHECK_FALSE(rig.is_released());
  rig.wait_ms(1);
  CHECK(rig.is_released());
}

TEST_CASE("a session that is still opening ends without a close", "[lifecycle]") {
  SessionRig rig;
  const int steps = GENERATE(0, 1, 2);
  if (steps >= 1) rig.greet();
  if (steps >= 2) rig.reach_broker();

  SECTION("at a drain") {
    rig.drain();
  }
  SECTION("at a stop") {
    rig.stop(900);
  }
  SECTION("when its client goes") {
    rig.lose(Side::client);
  }
  SECTION("at the handshake's timeout") {
    rig.wait_ms(rig.session.config().limits.handshake_timeout_ms);
  }
  rig.turn();
  CHECK((rig.is_released() && rig.to_client().empty() && rig.to_broker().empty()));
}

TEST_CASE("a client's close in the handshake is answered without asking the broker", "[lifecycle]") {
  SessionRig rig;
  rig.greet();
  rig.reach_broker();
  rig.broker(connection_start());
  rig.client(connection_close(200, "bye"));
  CHECK(rig.to_client() == "0 start, 0 close-ok");
  CHECK((rig.to_broker().empty() && !rig.has_socket(Side::broker) && rig.state() == State::half_closed));
}

}  // namespace bellhop::test

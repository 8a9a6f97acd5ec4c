#include "daemon/proxy/republish/second_connection.h"

#include "test/unit/daemon/proxy/session/session_rig.h"

namespace bellhop::test {
namespace {

namespace method = proto::method;

// A second connection with a buffer in place of its socket, beside a private channel that is open.
class SecondRig final : private SessionHost, private SecondConnection::Io {
 public:
  static constexpr uint16_t id = Rig::private_id;

  SecondRig() {
    first_.post(item_of("earlier"));
    for (const Buffer& raw : split(joined({channel_opening(), ack(id, 1)})))
      REQUIRE(first_.on_frame(proto::whole_frame(raw)));
    to_first();
    events.clear();
  }

  void post(const std::string& body, bool is_last_copy = false) {
    connection.post(item_of(body), is_last_copy);
    connection.advance(false);
  }
  void broker(const Buffer& frames) {
    for (const Buffer& raw : split(frames)) connection.on_frame(proto::whole_frame(raw));
    connection.advance(false);
  }
  void reach_broker() {
    REQUIRE(has_socket);
    connection.on_connected(second_outbox_);
    broker(connection_start());
  }
  // Up to the first publish.
  void open() {
    reach_broker();
    broker(joined({connection_tune(method::connection_tune), connection_open_ok(), channel_opening()}));
    for (const char* expected : {"0 start-ok", "0 tune-ok", "0 open", "9 open", "9 select"}) {
      const Buffer frame = split(second_outbox_.front()).at(0);
      REQUIRE(shown(frame) == expected);
      second_outbox_.drop_front(frame.size());
    }
  }
  void wait_ms(uint64_t ms) {
    now_ += ms;
    connection.advance(false);
  }
  std::string to_first() { return taken(first_outbox_); }
  std::string to_second() { return taken(second_outbox_); }
  static std::string sent(const std::string& body) { return "9 publish /q, 9 header 1, 9 body " + body; }

 private:
  Rig base_;
  Outbox first_outbox_, second_outbox_;
  PrivateChannel first_{id, first_outbox_};

 public:
  SecondConnection connection{*base_.state, *this, *this, &first_};
  std::string events;  // of the items
  int connects = 0;
  bool has_socket = false, can_log_in = true;

 private:
  static Buffer channel_opening() {
    return joined({method_frame(id, method::channel_open_ok, [](Buffer& out) { put_u32(out, 0); }),
                   method_frame(id, method::confirm_select_ok)});
  }
  PrivateChannel::Item item_of(const std::string& body) {
    PrivateChannel::Item item;
    item.frames = publish(id, "", "q", body, true);
    item.done = [this, body](const PrivateChannel::Outcome&) { events += body + " done; "; };
    item.blocked = [this, body] { events += body + " blocked; "; };
    return item;
  }

  Result<ClientLogin::Terms> connect() override {
    if (!can_log_in) return Error{"a challenge"};
    connects++;
    has_socket = true;
    return ClientLogin::Terms{{Buffer(4, 0), "PLAIN", "secret", "en_US"}, proto::Tune{id, 4096, 0}, "/"};
  }
  void disconnect() override {
    has_socket = false;
    second_outbox_.clear();
  }
  uint64_t now_ms() const override { return now_; }
  void wake_within(uint64_t) override {}
  std::optional<size_t> widen_client_socket() override { return {}; }
  void close_connection(uint16_t, const std::string& text, uint32_t) override { FAIL(text); }
  void cut_client_off(const std::string& reason) override { FAIL(reason); }

  uint64_t now_ = 1'000'000;
};

TEST_CASE("a second connection opens for its first message and closes when it is idle") {
  SecondRig rig;
  rig.wait_ms(1000);
  CHECK(rig.connects == 0);
  rig.post("a");
  rig.post("b");
  rig.open();
  CHECK(rig.to_second() == SecondRig::sent("a") + ", " + SecondRig::sent("b"));
  rig.wait_ms(10 * SecondConnection::idle_ms_max);
  rig.broker(ack(SecondRig::id, 2, true));
  CHECK(rig.events == "a done; b done; ");
  rig.wait_ms(SecondConnection::idle_ms_max - 1);
  CHECK(rig.to_second().empty());
  rig.wait_ms(1);
  CHECK(rig.to_second() == "0 close 200");
  SECTION("the broker answers") {
    rig.broker(connection_close_ok());
    CHECK(!rig.has_socket);
  }
  SECTION("the broker is silent") {
    rig.wait_ms(5000);
    CHECK(!rig.has_socket);
  }
  SECTION("the next message does not wait for the answer") {}
  rig.post("c");
  rig.open();
  CHECK(rig.to_second() == SecondRig::sent("c"));
  CHECK(rig.connects == 2);
  CHECK(rig.to_first().empty());
}

TEST_CASE("without a second connection messages take the first, and the next attempt waits") {
  SecondRig rig;
  SECTION("the login cannot be repeated") {
    rig.can_log_in = false;
    rig.post("a");
    rig.can_log_in = true;
  }
  SECTION("the broker is not reached") {
    rig.post("a");
    rig.connection.on_lost("refused");
  }
  SECTION("the login is refused") {
    rig.post("a");
    rig.reach_broker();
    rig.broker(connection_close(403, "ACCESS_REFUSED"));
  }
  SECTION("the broker has lower limits") {
    rig.post("a");
    rig.reach_broker();
    rig.broker(connection_tune(method::connection_tune, {2, 4096, 0}));
  }
  SECTION("a channel's frame comes during the login") {
    rig.post("a");
    rig.reach_broker();
    rig.broker(ack(SecondRig::id, 1));
  }
  SECTION("the broker is silent") {
    rig.post("a");
    rig.wait_ms(SecondConnection::opening_ms_max);
  }
  CHECK(rig.to_first() == SecondRig::sent("a"));
  rig.wait_ms(SecondConnection::pause_ms - 1);
  rig.post("b");
  CHECK(rig.to_first() == SecondRig::sent("b"));
  CHECK(!rig.has_socket);
  rig.wait_ms(1);
  rig.post("c");
  rig.open();
  CHECK(rig.to_second() == SecondRig::sent("c"));
}

TEST_CASE("a lost second connection's unconfirmed messages are sent again") {
  SecondRig rig;
  for (const char* body : {"a", "b", "c"}) rig.post(body);
  rig.open();
  rig.broker(joined({ack(SecondRig::id, 2), connection_close(320, "CONNECTION_FORCED")}));
  rig.open();
  const std::string rest = SecondRig::sent("a") + ", " + SecondRig::sent("c");
  CHECK(rig.to_second() == rest);
  SECTION("a second loss leads to the first connection") {
    rig.connection.on_lost("reset");
    CHECK(rig.to_first() == rest);
    CHECK(!rig.has_socket);
  }
  SECTION("unless it is much later") {
    rig.wait_ms(SecondConnection::pause_ms);
    rig.connection.on_lost("reset");
    rig.open();
    CHECK(rig.to_second() == rest);
  }
  SECTION("an idle one is only opened again at need") {
    rig.broker(ack(SecondRig::id, 2, true));
    rig.connection.on_lost("reset");
    CHECK(!rig.has_socket);
    rig.post("d");
    CHECK(rig.has_socket);
  }
  CHECK(rig.events.starts_with("b done; "));
}

TEST_CASE("each message that an alarm holds up is told so once") {
  SecondRig rig;
  const Buffer blocked = named(0, method::connection_blocked, "low on disk");
  rig.post("a");
  rig.open();
  rig.broker(blocked);
  rig.post("b");
  CHECK(rig.events == "a blocked; b blocked; ");
  rig.broker(method_frame(0, method::connection_unblocked));
  rig.post("c");
  CHECK(rig.events == "a blocked; b blocked; ");
  rig.broker(blocked);
  CHECK(rig.events == "a blocked; b blocked; c blocked; ");
}

TEST_CASE("a session that ends waits for a login only with messages that the broker still has") {
  SecondRig rig;
  const bool is_last_copy = GENERATE(false, true);
  rig.post("a", is_last_copy);
  rig.connection.advance(true);
  CHECK(rig.to_first() == (is_last_copy ? SecondRig::sent("a") : ""));
  CHECK(rig.has_socket == !is_last_copy);
}

TEST_CASE("a session that ends closes its second connection after the last confirm") {
  SecondRig rig;
  rig.post("a");
  rig.open();
  rig.connection.advance(true);
  CHECK(rig.to_second() == SecondRig::sent("a"));
  rig.broker(ack(SecondRig::id, 1));
  rig.connection.advance(true);
  CHECK(rig.to_second() == "0 close 200");
}

TEST_CASE("a second connection renews its channel when it is idle") {
  SecondRig rig;
  rig.post("a");
  rig.open();
  rig.connection.renew_channel();
  CHECK(rig.to_second() == SecondRig::sent("a"));
  rig.broker(ack(SecondRig::id, 1));
  CHECK(rig.to_second() == "9 close 200");
}

}  // namespace
}  // namespace bellhop::test

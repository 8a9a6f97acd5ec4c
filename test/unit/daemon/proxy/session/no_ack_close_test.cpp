// A client closes while the broker still delivers to its no_ack consumer: rules 2 and 3 of no_ack_ends.h.
#include "test/unit/daemon/proxy/claims.h"

namespace bellhop::test {

namespace {

struct ClosingConsumer : Rig {
  explicit ClosingConsumer(const std::string& queue = "q") { open_with_consumer(queue, true); }
  void close_connection() { client(connection_close(200, "bye")); }
  void answer_cancel() { broker(named(1, proto::method::basic_cancel_ok, "c")); }
  bool has_relayed_close() { return to_broker().contains("0 close 200"); }
  void block_park_at_close() {
    close_connection();
    broker(claim(1, key_a));
    open_private_channel();
    broker(named(0, proto::method::connection_blocked, "low on memory"));
  }
  void end_alarm_and_confirm(uint64_t count) {
    broker(joined({method_frame(0, proto::method::connection_unblocked), ack(private_id, count, true)}));
    CHECK(has_relayed_close());
    broker(method_frame(0, proto::method::connection_close_ok));
    CHECK(has_ended());
    new_session();
    CHECK(lost_no_ack_count(*this) == 0);
  }
  // The close has to follow the last confirm.
  void confirm_parks(uint64_t count) {
    open_private_channel();
    for (uint64_t tag = 1; tag <= count; ++tag) {
      CHECK(relay->is_parking());
      CHECK_FALSE(has_relayed_close());
      broker(ack(private_id, tag));
    }
    CHECK(has_relayed_close());
  }
};

}  // namespace

TEST_CASE("no_ack deliveries that cross a client's close are handed over or parked", "[lifecycle]") {
  ClosingConsumer rig;
  const Buffer crossing = joined({deliver(1, "c", 1, "first"), claim(2, key_a), deliver(1, "c", 3, "last")});
  SECTION("the connection closes") {
    rig.close_connection();
    CHECK_FALSE(rig.has_relayed_close());
    rig.broker(crossing);
    rig.answer_cancel();
  }
  SECTION("the channel closes just before") {
    rig.client(joined({close(1, 200, "bye"), connection_close(200, "bye")}));
    CHECK_FALSE(rig.has_relayed_close());
    rig.broker(joined({crossing, method_frame(1, proto::method::channel_close_ok)}));
  }
  SECTION("the channel closes, and the connection after its answer") {
    rig.client(close(1, 200, "bye"));
    rig.broker(joined({crossing, method_frame(1, proto::method::channel_close_ok)}));
    rig.close_connection();
  }
  const std::string handed = rig.to_client();
  CHECK(handed.starts_with("1 deliver 1, 1 header 5, 1 body first"));
  CHECK(!handed.contains("cancel"));
  rig.confirm_parks(2);
}

TEST_CASE("a client's close waits only for a cancel that can be answered", "[lifecycle]") {
  ClosingConsumer rig;
  rig.close_connection();
  CHECK(rig.to_broker().starts_with("1 cancel"));
  SECTION("it is answered") {
    rig.answer_cancel();
  }
  SECTION("an alarm begins") {
    rig.broker(named(0, proto::method::connection_blocked, "low on memory"));
  }
  SECTION("the client leaves, and the cancel is answered") {
    rig.lose_client();
    CHECK_FALSE(rig.has_relayed_close());
    rig.answer_cancel();
  }
  SECTION("the time is up") {
    rig.wait_ms(Closing::republish_wait_ms - 1);
    CHECK_FALSE(rig.has_relayed_close());
    rig.wait_ms(1);
  }
  CHECK(rig.has_relayed_close());
}

TEST_CASE("a lost client's claims are parked, with all that follows them", "[lifecycle]") {
  ClosingConsumer rig;
  rig.lose_client();
  CHECK(rig.to_broker().starts_with("1 cancel"));
  rig.broker(joined({claim(1, key_a), deliver(1, "c", 2, "last")}));
  rig.answer_cancel();
  rig.confirm_parks(2);
}

TEST_CASE("a client's close does not wait for its consumer of direct replies", "[lifecycle]") {
  ClosingConsumer rig{std::string(direct_reply_queue)};
  rig.close_connection();
  CHECK(rig.to_broker() == "0 close 200");
}

TEST_CASE("a slow client gets its whole no_ack backlog while it closes", "[lifecycle]") {
  ClosingConsumer rig;
  rig.set_client_socket_full(true);
  const std::string body(4000, 'x');
  uint64_t tag = 0;
  while (rig.host().reads_broker() && tag < 10'000) rig.broker(deliver(1, "c", ++tag, body));
  rig.close_connection();
  for (int count = 0; count < 100; ++count) rig.broker(deliver(1, "c", ++tag, body));
  rig.answer_cancel();
  rig.wait_ms(GENERATE(Closing::republish_wait_ms - 1, Closing::republish_wait_ms + 1));
  CHECK_FALSE(rig.relay->is_parking());
  rig.set_client_socket_full(false);
  const std::string handed = rig.to_client();
  for (uint64_t each = 1; each <= tag; ++each)
    REQUIRE(handed.contains("1 deliver " + std::to_string(each) + ","));
  CHECK_FALSE(rig.relay->is_parking());
  CHECK(rig.has_relayed_close());
}

TEST_CASE("the backlog that a closing client never reads counts as a loss", "[lifecycle]") {
  ClosingConsumer rig;
  rig.set_client_socket_full(true);
  for (uint64_t tag = 1; rig.host().reads_broker() && tag < 10'000; ++tag)
    rig.broker(deliver(1, "c", tag, std::string(4000, 'x')));
  rig.close_connection();
  rig.wait_ms(Closing::republish_wait_ms);
  CHECK(rig.shared.meter->losses().current().empty());
  rig.wait_ms(5000);
  const auto losses = rig.shared.meter->losses().current();
  REQUIRE(losses.size() == 1);
  CHECK(losses.front().kind == LossKind::no_ack_session);
}

TEST_CASE("a closing client's backlog behind a claim is parked, however long it is", "[lifecycle]") {
  ClosingConsumer rig;
  constexpr uint64_t count = 1500;  // so many that the parker is full
  Buffer backlog = claim(1, key_a);
  for (uint64_t tag = 2; tag <= count; ++tag) put(backlog, deliver(1, "c", tag, std::string(4000, 'x')));
  rig.broker(backlog);
  rig.close_connection();
  rig.answer_cancel();
  rig.confirm_parks(count);
}

TEST_CASE("a client gets no new job while its close waits", "[lifecycle]") {
  ClosingConsumer rig;
  rig.client(consume(1, "jobs", "j"));
  rig.broker(named(1, proto::method::basic_consume_ok, "j"));
  rig.to_client();
  SECTION("the job crosses the close") {
    rig.close_connection();
    rig.broker(deliver(1, "j", 1, "job"));
  }
  SECTION("its payload arrives after the close") {
    rig.broker(deliver(1, "j", 1, as_text(claim_of(key_a))));
    rig.close_connection();
    rig.first->give("job");
    rig.turn();
  }
  rig.broker(deliver(1, "c", 2, "news"));
  CHECK(rig.to_client() == "1 deliver 2, 1 header 4, 1 body news");
  rig.answer_cancel();
  CHECK(rig.has_relayed_close());
}

TEST_CASE("a client gets its close-ok while an alarm blocks its parks, which still arrive", "[lifecycle]") {
  ClosingConsumer rig;
  if (GENERATE(false, true)) {  // bellhop does not cancel this one
    rig.client(consume(1, direct_reply_queue, "replies", true));
    rig.broker(named(1, proto::method::basic_consume_ok, "replies"));
  }
  rig.block_park_at_close();
  CHECK_FALSE(rig.to_client().ends_with("0 close-ok"));
  rig.broker(deliver(1, "c", 2, "last"));
  rig.answer_cancel();
  CHECK(rig.to_client() == "1 deliver 2, 1 header 4, 1 body last, 0 close-ok");

  if (GENERATE(false, true)) rig.lose_client();
  rig.wait_ms(GENERATE(1U, 60'000U));
  CHECK_FALSE(rig.has_relayed_close());
  rig.end_alarm_and_confirm(1);
  CHECK(rig.to_client().empty());
}

TEST_CASE("deliveries that are read only after an early close-ok are parked too", "[lifecycle]") {
  ClosingConsumer rig;
  rig.block_park_at_close();
  rig.wait_ms(Closing::republish_wait_ms);
  CHECK(rig.to_client().ends_with("0 close-ok"));
  rig.broker(joined({method_frame(0, proto::method::connection_unblocked), deliver(1, "c", 2, "last")}));
  rig.answer_cancel();
  rig.end_alarm_and_confirm(2);
}

TEST_CASE("blocked parks are given up if their connection keeps jobs from other workers", "[lifecycle]") {
  ClosingConsumer rig;
  rig.client(consume(1, "jobs", "j"));
  rig.broker(named(1, proto::method::basic_consume_ok, "j"));
  rig.block_park_at_close();
  rig.answer_cancel();
  CHECK(rig.to_client().ends_with("0 close-ok"));
  for (int seconds = 0; seconds < 20 && !rig.has_ended(); ++seconds) rig.wait_ms(1000);
  CHECK(rig.has_ended());
  rig.new_session();
  CHECK(lost_no_ack_count(rig) == 1);
}

TEST_CASE("a close waits for blocked parks if their consumer could not be cancelled", "[lifecycle]") {
  ClosingConsumer rig;
  rig.broker(joined({claim(1, key_a), named(0, proto::method::connection_blocked, "low on memory")}));
  rig.close_connection();
  rig.wait_ms(2 * Closing::republish_wait_ms);
  CHECK_FALSE(rig.has_relayed_close());
  rig.broker(method_frame(0, proto::method::connection_unblocked));
  rig.confirm_parks(1);
}

}  // namespace bellhop::test

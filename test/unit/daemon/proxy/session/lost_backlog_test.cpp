// A no_ack consumer's deliveries wait behind a payload when the broker goes, so none can be parked.
#include "test/unit/daemon/proxy/claims.h"

namespace bellhop::test {

TEST_CASE("a no_ack backlog that needs no store is handed over when the broker goes", "[lifecycle]") {
  Rig rig;
  rig.open_with_consumer("q", true);
  rig.broker(
      joined({claim(1, key_a), deliver(1, "c", 2, "one"), claim(3, key_b), deliver(1, "c", 4, "two")}));
  const bool is_store_away = GENERATE(false, true), is_orderly = GENERATE(false, true);
  CAPTURE(is_store_away, is_orderly);
  if (is_store_away) is_unavailable(rig);
  is_orderly ? rig.broker(connection_close(320, "CONNECTION_FORCED - shutdown")) : rig.lose_broker();
  if (!is_store_away) {
    CHECK(rig.to_client().empty());
    rig.wait_ms(5000);
  }
  CHECK(rig.to_client() ==
        "1 deliver 2, 1 header 3, 1 body one, 1 deliver 4, 1 header 3, 1 body two, 0 close 320");
  CHECK(lost_no_ack_count(rig) == 2);
  rig.new_session();
  CHECK(lost_no_ack_count(rig) == 2);
}

TEST_CASE("a no_ack delivery counts as lost if the broker goes before it has confirmed the park",
          "[lifecycle]") {
  Rig rig;
  rig.open_with_consumer("q", true);
  rig.broker(claim(1, key_a));
  is_missing(rig);
  REQUIRE(rig.relay->is_parking());
  rig.lose_broker();
  rig.new_session();
  CHECK(lost_no_ack_count(rig) == 1);
}

TEST_CASE("a direct reply that crosses its caller's close is no loss", "[lifecycle]") {
  Rig rig;
  rig.open_with_consumer(std::string(direct_reply_queue), true);
  rig.client(connection_close(200, "bye"));
  rig.broker(joined({claim(1, key_a), method_frame(0, proto::method::connection_close_ok)}));
  rig.new_session();
  CHECK(lost_no_ack_count(rig) == 0);
}

}  // namespace bellhop::test

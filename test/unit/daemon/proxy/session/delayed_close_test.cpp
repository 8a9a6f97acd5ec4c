// The broker is lost while a no_ack delivery's payload is being fetched, so the client's close has to wait.
#include "test/unit/daemon/proxy/session/session_rig.h"

namespace bellhop::test {

TEST_CASE("publishes are kept while a close waits for a no_ack delivery", "[lifecycle]") {
  SessionRig rig;
  rig.open();
  rig.client(joined({consume(1, "news", "n", true), consume(1, "jobs", "j")}));
  rig.broker(joined(
      {named(1, proto::method::basic_consume_ok, "n"), named(1, proto::method::basic_consume_ok, "j")}));
  const Buffer event = publish(1, "", "events", "event");
  Buffer written = joined({event, event});
  size_t kept = 2;
  bool is_exact = true;
  SECTION("the client holds nothing") {}
  SECTION("the client holds a job, which will come again") {
    rig.broker(deliver(1, "j", 1, "job"));
    kept = 0;
  }
  SECTION("one of them breaks the protocol") {
    written = joined({event, half_of(event), event, event});
    kept = 1;
  }
  SECTION("memory runs out") {
    rig.session.shared.budget->set_bytes_max(1);
    for (int count = 0; count < 2000; ++count) put(written, publish(1, "", "events", std::string(1000, 'x')));
    kept = 1024;  // at most, in the 1 MiB that a session always gets
    is_exact = false;
  }
  rig.broker(deliver(1, "n", 2, as_text(claim_of("key"))));
  rig.to_client();
  rig.lose(Side::broker);
  rig.client(written);
  REQUIRE(rig.state() == Lifecycle::State::close_pending);

  rig.store().give("payload");
  rig.turn();
  CHECK(rig.to_client() == "1 deliver 2, 1 header 7, 1 body payload, 0 close 320");
  const size_t count = rig.lifecycle.relay()->unconfirmed();
  CHECK((count <= kept && count >= (is_exact ? kept : kept / 2)));
  CHECK(rig.is_connecting() == (kept != 0));
}

}  // namespace bellhop::test

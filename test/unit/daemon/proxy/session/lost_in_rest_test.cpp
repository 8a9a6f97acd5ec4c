// The broker is lost during the rest before a drain's close, in which the client is not read.
#include "test/unit/daemon/proxy/session/session_rig.h"

namespace bellhop::test {

TEST_CASE("publishes that a drain's rest has left unread outlive the broker", "[lifecycle]") {
  SessionRig rig;
  rig.open();
  const Buffer event = publish(1, "", "events", "event");
  Buffer written = joined({event, event});
  size_t kept = 0;
  SECTION("without confirms") {
    rig.client(event);
    kept = 2;
  }
  SECTION("their client repeats those with confirms") {
    rig.client(method_frame(1, proto::method::confirm_select, [](Buffer& out) { out.push_back(0); }));
    rig.broker(method_frame(1, proto::method::confirm_select_ok));
  }
  SECTION("no session stays for half a publish") {
    written = half_of(event);
  }
  rig.drain();
  REQUIRE(rig.state() == Lifecycle::State::resting);
  rig.to_client();
  rig.to_broker();
  rig.client(written);
  REQUIRE(rig.to_broker().empty());

  rig.lose(Side::broker);
  CHECK(rig.to_client() == "0 close 320");
  CHECK(rig.lifecycle.relay()->unconfirmed() == kept);
  CHECK(rig.is_connecting() == (kept != 0));
}

}  // namespace bellhop::test

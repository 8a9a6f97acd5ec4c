// A client breaks the protocol while its earlier, whole publishes still wait for an upload.
#include "test/unit/daemon/proxy/session/session_rig.h"

namespace bellhop::test::bad_frames {

Buffer whole_publishes() {
  return joined({publish(1, "", "large", std::string(3000, 'x')), publish(1, "", "small", "body")});
}

// The publishes and closes among the frames that the broker has got.
std::string forwarded(SessionRig& rig) {
  std::string text;
  for (const Buffer& frame : rig.frames_to(Side::broker)) {
    if (proto::whole_frame(frame).type == proto::frame_method) text += shown(frame) + ", ";
  }
  return text;
}

TEST_CASE("the whole publishes before a bad frame are forwarded, and nothing else", "[lifecycle]") {
  const Buffer later = publish(1, "", "later", "body");
  const auto [code, bad] = GENERATE_REF(table<std::string, Buffer>({
      {"505", split(later).front()},
      {"505", half_of(later)},
      {"505", half_of(publish(1, "", "later", std::string(3000, 'x')))},
      {"504", ack(2, 1)},
      {"504", ack(0, 1)},
      {"501", Buffer(8, 0xFF)},
  }));
  SessionRig rig;
  rig.open();
  rig.client(joined({whole_publishes(), bad, later, later}));
  CHECK(rig.to_client() == "0 close " + code);
  CHECK((rig.to_broker().empty() && rig.has_socket(Side::client)));

  bool is_client_there = false;
  SECTION("the client answers") {
    rig.client(connection_close_ok());
  }
  SECTION("the client leaves") {
    rig.lose(Side::client);
  }
  SECTION("the client stays silent") {
    rig.wait_ms(5000);
  }
  SECTION("the upload ends first") {
    is_client_there = true;
  }
  rig.store().store(0, "key");
  rig.turn();
  CHECK(forwarded(rig) == "1 publish /large, 1 publish /small, 0 close 200, ");
  CHECK(rig.has_socket(Side::client) == is_client_there);
  rig.broker(connection_close_ok());
  rig.wait_ms(5000);
  CHECK((rig.is_released() && rig.to_client().empty()));
}

TEST_CASE("a dismissed client is told of no other end, and its own close is answered", "[lifecycle]") {
  SessionRig rig;
  rig.open();
  rig.client(joined({whole_publishes(), ack(0, 1)}));
  CHECK(rig.to_client() == "0 close 504");
  rig.client(connection_close(200, "bye"));
  CHECK(rig.to_client() == "0 close-ok");
  rig.broker(connection_close(320, "CONNECTION_FORCED"));
  CHECK((rig.to_client().empty() && rig.is_connecting()));  // the publishes come late
}

TEST_CASE("publishes before a bad frame are dropped if they would come again", "[lifecycle]") {
  SessionRig rig;
  rig.open();
  SECTION("the client holds a job") {
    rig.client(consume(1, "q", "c"));
    rig.broker(joined({named(1, proto::method::basic_consume_ok, "c"), deliver(1, "c", 1, "job")}));
  }
  SECTION("the client uses confirms") {
    rig.client(method_frame(1, proto::method::confirm_select, [](Buffer& out) { out.push_back(0); }));
  }
  rig.to_broker();
  rig.client(joined({whole_publishes(), ack(0, 1)}));
  CHECK(forwarded(rig) == "0 close 200, ");
}

}  // namespace bellhop::test::bad_frames

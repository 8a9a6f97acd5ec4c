#include "daemon/spool/confirm_pacer.h"

#include <string>

#include "test/support/catch.h"

using namespace bellhop;

TEST_CASE("confirms wait for the forwarder, in their order and not for long", "[spool]") {
  ConfirmPacer pacer;
  std::string confirmed;
  const auto add = [&](char name) { pacer.add(5, 0, [&confirmed, name] { confirmed += name; }); };
  add('a');
  pacer.turn(true, 0);
  pacer.forwarded(100, false, 0);  // nobody waits, so it earns nothing
  add('b');
  add('c');
  pacer.forwarded(9, false, 999);
  CHECK(confirmed == "a");
  pacer.forwarded(1, false, 999);
  CHECK(confirmed == "ab");

  SECTION("the lane is empty") {
    pacer.forwarded(1, true, 999);
  }
  SECTION("the broker takes nothing") {
    pacer.turn(false, 999);
  }
  SECTION("a second is over") {
    pacer.turn(true, 1000);
  }
  CHECK(confirmed == "abc");
}

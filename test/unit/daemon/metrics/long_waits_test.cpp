// A message that was given up ends only the waits that it can have been part of.
#include "daemon/metrics/long_waits.h"

#include "test/support/catch.h"

using namespace bellhop;

TEST_CASE("a wait is given up only by a message of its own queue and channel", "[waits]") {
  GivenUpWaits given_up;
  given_up.add({WaitKind::delivery, 1, "scans"});
  given_up.add({WaitKind::publish, 2});
  CHECK(given_up.includes({WaitKind::delivery, "scans", {Awaited::Kind::store}}, {1}));
  CHECK_FALSE(given_up.includes({WaitKind::delivery, "orders", {Awaited::Kind::store}}, {1}));
  CHECK_FALSE(given_up.includes({WaitKind::park, "scans"}, {}));
  CHECK(given_up.includes({WaitKind::publish}, {2, 3}));
  CHECK(given_up.includes({WaitKind::publish}, {}));
  CHECK_FALSE(given_up.includes({WaitKind::publish}, {3}));
  given_up.clear();
  CHECK_FALSE(given_up.includes({WaitKind::publish}, {}));
}

TEST_CASE("a message that a store has failed ends no wait for the broker", "[waits]") {
  GivenUpWaits given_up;
  given_up.add({.kind = WaitKind::publish, .awaited_store = true});
  CHECK(given_up.includes({WaitKind::publish, {}, {Awaited::Kind::store, "claims"}}, {1}));
  CHECK_FALSE(given_up.includes({WaitKind::publish}, {1}));
}

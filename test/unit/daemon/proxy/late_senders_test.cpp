#include "daemon/proxy/context/late_senders.h"

#include "test/support/catch.h"

namespace bellhop::test {

TEST_CASE("late publishes hold their login's new connections once, for two seconds") {
  using enum LateSenders::Target;
  LateSenders senders;
  senders.add(1, "orders", broker);
  CHECK_FALSE(senders.hold("billing", broker, 1000));
  CHECK_FALSE(senders.hold("orders", spool, 1000));
  CHECK_FALSE(senders.is_awaited(1, 1000));
  CHECK(senders.hold("orders", broker, 50'000));
  CHECK(senders.is_awaited(1, 51'999));
  CHECK(senders.hold("orders", broker, 51'999));
  CHECK_FALSE(senders.hold("orders", broker, 52'000));
  CHECK_FALSE(senders.hold("orders", broker, 90'000));
  senders.add(2, "orders", spool);
  CHECK(senders.hold("orders", spool, 90'000));
  senders.remove(2);
  CHECK_FALSE(senders.hold("orders", broker, 90'000));
}

}  // namespace bellhop::test

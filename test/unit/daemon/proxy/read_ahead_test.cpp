#include "daemon/proxy/deliver/read_ahead.h"

#include "daemon/proxy/context/transfer_slots.h"
#include "test/unit/daemon/proxy/claims.h"

namespace bellhop {

TEST_CASE("4 MiB ahead are enough only while fetches are quick", "[session]") {
  constexpr uint64_t four_mib = uint64_t{4} << 20;
  ReadAhead ahead;
  CHECK_FALSE(ahead.is_enough(four_mib, 1000));
  ahead.on_fetched(995, 1000);
  CHECK_FALSE(ahead.is_enough(four_mib, 1000));
  ahead.on_fetched(999, 1000);
  CHECK(ahead.is_enough(four_mib, 1000));
  CHECK_FALSE(ahead.is_enough(four_mib - 1, 1000));

  SECTION("a cached payload that waited for others is quick") {
    ahead.on_fetched(1070, 1100, true);
    CHECK(ahead.is_enough(four_mib, 1100));
  }
  SECTION("a store that has fallen silent gets all transfers") {
    CHECK_FALSE(ahead.is_enough(four_mib, 1100));
  }
  SECTION("so does a slow store beside the quick one") {
    ahead.on_fetched(980, 1010);
    ahead.on_fetched(1020, 1020);
    CHECK_FALSE(ahead.is_enough(four_mib, 1020));
  }
}

TEST_CASE("a session asks a quick store for 4 MiB, and for the rest when it falls silent", "[session]") {
  test::Rig rig;
  rig.open_with_consumer("q");
  rig.broker(test::claim(1, test::key_a));
  rig.first->give("at once");
  rig.turn();
  Buffer fields;
  put_claim_headers(fields, Claim{"first", test::key_a, uint64_t{1} << 20, ""}, false);
  for (uint64_t tag = 2; tag < 12; ++tag) rig.broker(test::claim(tag, test::key_a, fields));
  CHECK(rig.first->asked.size() == 4);
  rig.wait_ms(100);
  CHECK(rig.first->asked.size() == 10);
}

TEST_CASE("only fetches of up to 1 MiB count as read ahead, until their slots end", "[session]") {
  constexpr uint64_t mib = uint64_t{1} << 20;
  TransferSlots slots(16, 64);
  const TransferSlot upload = slots.take(mib);
  const TransferSlot large = slots.take_for_fetch(mib + 1);
  const TransferSlot unknown = slots.take_for_fetch({});
  CHECK(slots.read_ahead_bytes() == 0);
  TransferSlot fetch = slots.take_for_fetch(mib);
  CHECK(slots.read_ahead_bytes() == mib);
  fetch = slots.take_for_fetch(100);
  CHECK(slots.read_ahead_bytes() == 100);
  fetch.end();
  CHECK(slots.read_ahead_bytes() == 0);
}

}  // namespace bellhop

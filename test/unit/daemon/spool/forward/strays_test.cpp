#include "daemon/spool/forward/strays.h"

#include "test/support/catch.h"

using namespace bellhop;

TEST_CASE("only the first stray of each address is tried again", "[spool][strays]") {
  DueMessages due;
  Strays strays(due);
  strays.keep(1, "a", 0);
  strays.keep(2, "a", 0);
  strays.keep(3, "b", 2000);
  strays.keep(4, "a", 2000);
  CHECK(std::exchange(due, {}) == DueMessages{{1500, 1}, {8000, 3}});
  CHECK(strays.count_without_queue() == 4);

  SECTION("a scout that comes back is counted once, and has its last attempt when the grace ends") {
    strays.keep(1, "a", 8000);
    CHECK(due == DueMessages{{30'000, 1}});
    CHECK(strays.count_without_queue() == 4);
    CHECK(Strays::is_in_grace(29'999));
    CHECK_FALSE(Strays::is_in_grace(30'000));
  }
  SECTION("its followers are due when it leaves, and stay strays until they leave too") {
    strays.remove(1, 2500);
    CHECK(due == DueMessages{{2500, 2}, {2500, 4}});
    CHECK(strays.ids() == std::set<uint64_t>{2, 3, 4});
    CHECK_FALSE(strays.has_scout("a"));
    CHECK(strays.count_without_queue() == 1);
  }
  SECTION("a follower that has left does not follow") {
    strays.remove(2, 2500);
    CHECK(due.empty());
    CHECK(strays.take_followers(1) == std::vector<uint64_t>{4});
    strays.remove(1, 2500);
    CHECK(due.empty());
    CHECK(strays.count_without_queue() == 1);
  }
  SECTION("a message that is no stray changes nothing") {
    strays.remove(5, 2500);
    CHECK(strays.take_followers(2).empty());
    CHECK(strays.ids().size() == 4);
  }
}

TEST_CASE("strays are bounded by their count and by their addresses", "[spool][strays]") {
  const bool has_one_address = GENERATE(false, true);
  const uint64_t count_max = has_one_address ? 100'000 : 10'000;
  DueMessages due;
  Strays strays(due);
  for (uint64_t id = 1; id < count_max; ++id) strays.keep(id, has_one_address ? "a" : std::to_string(id), 0);
  CHECK_FALSE(strays.is_full());
  strays.keep(count_max, "a", 0);
  CHECK(strays.is_full());
  strays.remove(count_max, 0);
  CHECK_FALSE(strays.is_full());
}

// A streak joins the attempts that end unanswered one after the other, and no others.
#include "daemon/metrics/unanswered_streaks.h"

#include "test/support/catch.h"

using namespace bellhop;

TEST_CASE("a streak of timeouts lasts from its first delivery until its attempts pause", "[meter]") {
  constexpr uint64_t minute = 60'000;
  UnansweredStreaks streaks;
  streaks.add(1, 2 * minute, 12 * minute);
  streaks.add(1, 2 * minute, 14 * minute);
  CHECK(streaks.length_ms(1, 0, 14 * minute) == 4 * minute);
  CHECK(streaks.length_ms(2, 0, 14 * minute) == 0);

  SECTION("the next attempt continues it") {
    CHECK(streaks.length_ms(1, 2 * minute, 16 * minute) == 6 * minute);
  }
  SECTION("a job that comes an hour later does not") {
    CHECK(streaks.length_ms(1, minute, 74 * minute) == 0);
    streaks.add(1, 2 * minute, 75 * minute);
    CHECK(streaks.length_ms(1, 0, 75 * minute) == 2 * minute);
  }
}

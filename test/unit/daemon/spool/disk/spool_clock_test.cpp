#include "daemon/spool/disk/spool_clock.h"

#include "test/support/catch.h"

using bellhop::SpoolClock;

namespace {

constexpr uint64_t year_2026_ms = 1'767'225'600'000, day_ms = 86'400'000, minute_ms = 60'000;

// What the spool's time says at a start, when the last one said 1000.
uint64_t after(const SpoolClock::Note& last, SpoolClock::Note now) {
  // The host's time since the boot goes on while this runs.
  const SpoolClock::Note host = SpoolClock::look_at_host();
  const uint64_t shift = host.boot_ms - now.boot_ms;
  SpoolClock::Note shifted = last;
  shifted.boot_ms += shift;
  now.boot_ms = host.boot_ms;
  return SpoolClock(shifted, now).now_ms() / 1000 * 1000;
}

}  // namespace

TEST_CASE("the spool's time is the kernel's as long as the host runs, whatever the clock does", "[spool]") {
  const SpoolClock::Note last{1000, year_2026_ms, 5 * minute_ms, "a"};
  CHECK(after(last, {0, year_2026_ms + day_ms, 6 * minute_ms, "a"}) == 1000 + minute_ms);
  CHECK(after(last, {0, year_2026_ms - day_ms, 6 * minute_ms, "a"}) == 1000 + minute_ms);
}

TEST_CASE("over a reboot it is the clock's, and never goes back", "[spool]") {
  const SpoolClock::Note last{1000, year_2026_ms, 5 * minute_ms, "a"};
  CHECK(after(last, {0, year_2026_ms + day_ms, minute_ms, "b"}) == 1000 + day_ms);
  CHECK(after(last, {0, year_2026_ms - day_ms, minute_ms, "b"}) == 1000);
}

TEST_CASE("a clock that was not set counts for nothing", "[spool]") {
  CHECK(after({1000, 5000, minute_ms, "a"}, {0, year_2026_ms, minute_ms, "b"}) == 1000);
}

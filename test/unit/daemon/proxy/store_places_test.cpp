#include "daemon/proxy/context/store_places.h"

#include "test/support/catch.h"

namespace bellhop {

TEST_CASE("each park of a queue waits twice as long, until a payload is restored", "[store_places]") {
  StorePlaces places;
  uint64_t now_ms = 0;
  for (const uint64_t wait_s : {1U, 2U, 4U, 8U, 16U, 32U, 64U, 128U, 256U, 512U, 600U, 600U}) {
    CHECK(places.wait_or_park("/", "jobs", 0, now_ms) == wait_s * 1000);
    now_ms += wait_s * 1000;
    CHECK(places.wait_or_park("/", "jobs", 0, now_ms) == 0);
  }
  CHECK(places.wait_or_park("other", "jobs", now_ms, now_ms) == 1000);
  places.note_restored("/", "scans");
  CHECK(places.wait_or_park("/", "jobs", now_ms, now_ms) == 600'000);
  places.note_restored("/", "jobs");
  CHECK(places.wait_or_park("/", "jobs", now_ms, now_ms) == 1000);
}

}  // namespace bellhop

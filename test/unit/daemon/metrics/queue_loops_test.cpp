#include "daemon/metrics/queue_loops.h"

#include "test/support/catch.h"

using namespace bellhop;

TEST_CASE("the table of looping queues is bounded, and a pause ends a loop", "[metrics]") {
  QueueLoops loops;
  QueueLoops::Clock::time_point now;
  for (uint64_t round = 0; round < RequeueLoops::requeues_min; ++round) {
    CHECK(loops.current(now).empty());
    for (size_t queue = 0; queue < 2 * QueueLoops::queues_max; ++queue)
      loops.count("/", std::to_string(queue), "why", now, now);
  }
  REQUIRE(loops.current(now).size() == QueueLoops::queues_max);
  CHECK(loops.current(now).front().no_retry_reason == "why");

  now += 2 * RequeueLoops::shown_for;
  loops.count("/", "0", "", now, now);
  CHECK(loops.current(now).empty());
}

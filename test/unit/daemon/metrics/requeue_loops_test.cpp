#include "daemon/metrics/requeue_loops.h"

#include "test/support/catch.h"

using namespace bellhop;

TEST_CASE("a requeue loop is found among many runs, and ends when it is quiet", "[metrics]") {
  RequeueLoops loops;
  RequeueLoops::Clock::time_point now;
  for (const std::string wave : {"first-", "second-"}) {
    for (uint64_t round = 0; round < RequeueLoops::requeues_min; ++round) {
      CHECK(loops.current(now).empty());
      for (int run = 0; run < 200; ++run) loops.count("p", "a", wave + std::to_string(run), now);
    }
    REQUIRE(loops.current(now).size() == 1);
    CHECK(loops.current(now).front().run.starts_with(wave));
    now += 2 * RequeueLoops::shown_for;
  }
}

TEST_CASE("slow requeues are a loop only if they are of one run", "[metrics]") {
  RequeueLoops loops;
  RequeueLoops::Clock::time_point now;
  for (uint64_t round = 0; round < RequeueLoops::requeues_min; ++round) {
    now += 2 * RequeueLoops::shown_for;
    loops.count("p", "a", "", now);
    loops.count("p", "b", "run", now);
  }
  REQUIRE(loops.current(now).size() == 1);
  CHECK(loops.current(now).front().step == "b");
}

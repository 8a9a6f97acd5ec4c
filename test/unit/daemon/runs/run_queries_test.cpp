#include "daemon/runs/run_queries.h"

#include "test/support/catch.h"
#include "test/unit/daemon/runs/fake_stream.h"

using namespace bellhop;
using proto::RunOutcome;
using test::event_line;

namespace {

// Ten runs to a message, each dead-lettered at once.
test::FakeStream dead_lettered_runs(int runs) {
  test::FakeStream stream;
  for (int run = 0; run < runs; ++run) {
    if (run % 10 == 0) stream.bodies.emplace_back();
    for (const RunOutcome outcome : {RunOutcome::start, RunOutcome::failure})
      stream.bodies.back() += event_line(std::to_string(run), outcome, run);
  }
  return stream;
}

RunList listed(test::FakeStream& stream, RunFilter filter, size_t memory_bytes) {
  filter.memory_bytes = memory_bytes;
  const auto list = list_runs(stream.source(), filter);
  REQUIRE(list);
  return list.value();
}

}  // namespace

TEST_CASE("the stream is read at most twice, however many runs have stopped without an end", "[runs]") {
  test::FakeStream stream = dead_lettered_runs(3000);
  const RunList list = listed(stream, {}, 100'000);
  CHECK(list.by_state[static_cast<size_t>(RunState::dead_lettered)] == 3000);
  CHECK(list.notes.events == 6000);
  CHECK(stream.delivered > stream.bodies.size() * 3 / 2);  // the table was full
  CHECK(stream.delivered <= stream.bodies.size() * 2);
}

TEST_CASE("a list is the same in little memory, also with runs that are replayed long after", "[runs]") {
  test::FakeStream stream = dead_lettered_runs(1000);
  const int every = GENERATE(2, 50);
  for (int run = 0; run < 1000; run += every) {
    const std::string id = std::to_string(run);
    stream.bodies.push_back(event_line(id, RunOutcome::replay, 900'000 + run, 1) +
                            event_line(id, RunOutcome::end, 960'000 + run, 1));
  }
  RunFilter filter;
  SECTION("the failed ones") {
    filter.failed = true;
  }
  SECTION("those whose start is earlier than the read") {
    filter.since_ms = 950'000;
  }
  const RunList whole = listed(stream, filter, 48 << 20);
  CHECK(whole.matched == static_cast<uint64_t>(filter.failed ? 1000 - 1000 / every : 1000 / every));
  // In the smaller one not even the last offsets fit.
  for (const size_t memory_bytes : {100'000U, 12'000U}) {
    const RunList list = listed(stream, filter, memory_bytes);
    CHECK(list.by_state == whole.by_state);
    CHECK((list.runs == whole.runs));
  }
}

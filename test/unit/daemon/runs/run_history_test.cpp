#include "daemon/runs/run_history.h"

#include <algorithm>
#include <map>
#include <numeric>

#include "daemon/runs/run_advice.h"
#include "daemon/runs/run_table.h"
#include "test/support/catch.h"

using namespace bellhop;
using proto::RunEvent;
using proto::RunOutcome;

namespace {

// Of the route a, b, c, or of its undo a.undo.
RunEvent event_at(RunOutcome outcome, const std::string& step, int64_t time_ms, uint32_t attempt = 1) {
  RunEvent event;
  event.outcome = outcome;
  event.run = "r";
  event.pipeline = "p";
  event.step = step;
  event.position = static_cast<uint32_t>(step[0] - 'a');
  event.is_undoing = step == "a.undo";
  event.time_ms = time_ms;
  event.attempt = attempt;
  if (outcome != RunOutcome::start) event.work_ms = 10;
  if (outcome == RunOutcome::hop) event.next = std::string(1, static_cast<char>(step[0] + 1));
  if (outcome == RunOutcome::undo) event.next = "a.undo";
  return event;
}

std::vector<RunEvent> whole_run() {
  return {event_at(RunOutcome::start, "a", 1000), event_at(RunOutcome::hop, "a", 2000),
          event_at(RunOutcome::retry, "b", 3000), event_at(RunOutcome::hop, "b", 4000, 2),
          event_at(RunOutcome::end, "c", 5000)};
}

}  // namespace

TEST_CASE("a run's history is the same in whatever order its events come, and however often", "[runs]") {
  const std::vector<RunEvent> events = whole_run();
  std::vector<size_t> order(events.size());
  std::iota(order.begin(), order.end(), 0);
  do {
    std::vector<RunEvent> mixed{events[order[2]]};
    for (const size_t each : order) mixed.push_back(events[each]);
    const RunHistory history = history_of(mixed);
    REQUIRE(history.summary == history_of(events).summary);
    REQUIRE(history.summary.state == RunState::finished);
    REQUIRE(history.entries.size() == events.size());
    REQUIRE(history.entries[3].wait_ms == 990U);
  } while (std::next_permutation(order.begin(), order.end()));
}

TEST_CASE("a run that lacks any of its events is not finished", "[runs]") {
  const std::vector<RunEvent> events = whole_run();
  for (unsigned kept = 1; kept + 1 < 1U << events.size(); ++kept) {
    std::vector<RunEvent> some;
    for (size_t i = 0; i < events.size(); ++i) {
      if ((kept >> i & 1U) != 0) some.push_back(events[i]);
    }
    const RunSummary run = history_of(some).summary;
    const bool lacks_only_its_last = (kept & (kept + 1)) == 0;
    INFO(kept);
    REQUIRE(run.state != RunState::finished);
    REQUIRE(run.has_gap != lacks_only_its_last);
  }
}

TEST_CASE("a replay without its event is a gap", "[runs]") {
  std::vector<RunEvent> events = whole_run();
  events.back().replays = 1;
  REQUIRE(history_of(events).summary.state == RunState::incomplete);
  events.push_back(events.back());
  events.back().outcome = RunOutcome::replay;
  REQUIRE(history_of(events).summary.state == RunState::finished);
}

TEST_CASE("a sidecar whose clock is behind changes no order, and is noticed", "[runs]") {
  std::vector<RunEvent> events = whole_run();
  events[3].time_ms = 100;
  const RunHistory history = history_of(events);
  REQUIRE(history.summary.state == RunState::finished);
  REQUIRE(history.entries[3].event == events[3]);
  REQUIRE(!history.entries[3].wait_ms);
  REQUIRE(history.clock_skew_ms == 2910);
}

TEST_CASE("a duplicate that fails behind a run does not change where the run is", "[runs]") {
  std::vector<RunEvent> events = whole_run();
  events.push_back(event_at(RunOutcome::failure, "a", 9000, 2));
  const RunSummary run = history_of(events).summary;
  REQUIRE(run.state == RunState::finished);
  REQUIRE(run.duplicates == 1);
}

TEST_CASE("a run that went on and was undone is shown as undone", "[runs]") {
  for (const uint32_t attempt : {1U, 2U, 3U}) {
    std::vector<RunEvent> events = whole_run();
    if (attempt == 3) events.push_back(event_at(RunOutcome::retry, "b", 4100, 2));
    events.push_back(event_at(RunOutcome::undo, "b", 4500, attempt));
    REQUIRE(history_of(events).summary.state == RunState::undoing);
    events.push_back(event_at(RunOutcome::end, "a.undo", 4600));
    const RunSummary run = history_of(events).summary;
    INFO(attempt);
    REQUIRE(run.state == RunState::undone);
    REQUIRE(run.also_went_on);
    REQUIRE(!run.has_gap);
  }
}

TEST_CASE("a full table of runs lets go of whole ones, once each, and keeps the others", "[runs]") {
  std::map<std::string, RunState> seen;
  const auto see = [&seen](const RunSummary& run) { REQUIRE(seen.emplace(run.run, run.state).second); };
  RunTable table(100'000, see);
  const auto add = [&table](RunEvent event, const std::string& run) {
    event.run = run;
    return table.add(std::move(event));
  };
  REQUIRE(add(whole_run().back(), "late"));
  for (int run = 0; run < 300; ++run) {
    for (const RunEvent& event : whole_run()) REQUIRE(add(event, std::to_string(run)));
  }
  REQUIRE(seen.size() > 200);
  REQUIRE(add(whole_run()[1], seen.rbegin()->first));
  for (const RunEvent& event : whole_run()) REQUIRE(add(event, "late"));
  table.for_each(see);
  REQUIRE(seen.size() == 301);
  REQUIRE(std::ranges::all_of(seen, [](const auto& each) { return each.second == RunState::finished; }));
  seen.clear();
  int open = 0;
  while (add(whole_run().front(), "open " + std::to_string(open))) REQUIRE(++open < 1000);
}

TEST_CASE("a run that a worker only acknowledged has ended, and is neither under way nor failed", "[runs]") {
  std::vector<RunEvent> events = whole_run();
  events.resize(3);
  events.push_back(event_at(RunOutcome::ack, "b", 4000, 2));
  SECTION("at a step") {}
  SECTION("twice") {
    events.push_back(event_at(RunOutcome::ack, "b", 4100, 2));
  }
  SECTION("after a refused hop") {
    events.emplace_back(event_at(RunOutcome::retry, "b", 3500, 2)).is_uncounted = true;
  }
  SECTION("at an undo step") {
    events.back().outcome = RunOutcome::undo;
    events.back().next = "a.undo";
    events.push_back(event_at(RunOutcome::ack, "a.undo", 5000));
  }
  const RunSummary run = history_of(events).summary;
  CHECK(run.state == RunState::ended);
  CHECK(run.step == events.back().step);
  CHECK((!run.is_under_way() && !run.has_gap && run.duplicates == 0));
  CHECK(run.has_failed() == (run.step == "a.undo"));
}

TEST_CASE("any hop or later event wins over an acknowledgement, without a gap or a duplicate", "[runs]") {
  std::vector<RunEvent> events{event_at(RunOutcome::start, "a", 1000), event_at(RunOutcome::ack, "a", 2000)};
  RunState state = RunState::finished;
  SECTION("the workers hop afterwards") {
    events.emplace_back(event_at(RunOutcome::hop, "a", 2001)).work_ms.reset();
    events.push_back(event_at(RunOutcome::end, "b", 3000));
    events.emplace_back(event_at(RunOutcome::end, "b", 3001)).work_ms.reset();
    const RunHistory history = history_of(events);
    REQUIRE(history.entries.size() == 3);
    CHECK(history.entries[1].event.work_ms == 10U);
  }
  SECTION("a worker hopped before") {
    events.push_back(event_at(RunOutcome::hop, "a", 1999));
    state = RunState::waiting;
  }
  SECTION("the workers advance the slip themselves") {
    events.push_back(event_at(RunOutcome::ack, "b", 3000));
    events.push_back(event_at(RunOutcome::end, "c", 4000));
  }
  SECTION("the broker missed the acknowledgement, and the message failed") {
    events.push_back(event_at(RunOutcome::retry, "a", 3000));
    state = RunState::retrying;
  }
  const RunSummary run = history_of(events).summary;
  CHECK(run.state == state);
  CHECK((!run.has_gap && run.duplicates == 0));
  std::ranges::reverse(events);
  CHECK(history_of(events).summary == run);
}

TEST_CASE("an acknowledgement hides no step that is missing", "[runs]") {
  CHECK(history_of({event_at(RunOutcome::start, "a", 1), event_at(RunOutcome::ack, "a", 2),
                    event_at(RunOutcome::end, "c", 3)})
            .summary.state == RunState::incomplete);
}

TEST_CASE("a run whose workers were lost has failed, after however many retries", "[runs]") {
  const RunOutcome last = GENERATE(RunOutcome::failure, RunOutcome::undo);
  std::vector<RunEvent> events = whole_run();
  events.resize(3);
  events.push_back(event_at(RunOutcome::retry, "b", 4000, 2));
  events.push_back(event_at(last, "b", 5000, 3));
  events.back().reason = "worker lost";
  const RunSummary run = history_of(events).summary;
  CHECK((run.has_failed() && !run.has_gap && run.reason == "worker lost"));
}

TEST_CASE("an undone run names the run as which it was started again", "[runs]") {
  std::vector<RunEvent> events = whole_run();
  events.resize(2);
  events.push_back(event_at(RunOutcome::undo, "b", 3000));
  const bool has_end = GENERATE(true, false);
  if (has_end) events.push_back(event_at(RunOutcome::end, "a.undo", 4000));
  RunEvent& restart = events.emplace_back(event_at(RunOutcome::restart, "failed", 5000));
  restart.is_undoing = true;
  restart.new_run = "new";
  const RunSummary run = history_of(events).summary;
  CHECK((run.state == RunState::undone && run.has_gap != has_end && run.duplicates == 0));
  CHECK(advice_for(run, 0).command == "bellhop runs new");
}

TEST_CASE("no replay is advised from a queue that is empty", "[runs]") {
  RunSummary run;
  run.state = GENERATE(RunState::dead_lettered, RunState::parked, RunState::undone);
  run.queue = "q";
  CHECK(advice_for(run, 0, QueueCounts{1, 0}).command.starts_with("bellhop replay q "));
  CHECK(advice_for(run, 0, QueueCounts{0, 0}).command.empty());
}

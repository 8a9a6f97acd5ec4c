#include "daemon/runs/event_source.h"

#include "test/support/catch.h"
#include "test/unit/daemon/runs/fake_stream.h"

using namespace bellhop;
using test::event_line;

namespace {

struct SourceRig {
  EventSource& open() {
    events = std::make_unique<EventSource>(source);
    REQUIRE(events->find_end());
    return *events;
  }

  test::FakeStream stream;
  const RunSource source = stream.source();
  std::unique_ptr<EventSource> events;
  std::string runs;  // of the events that came
  const EventSource::Wants wants = [](std::string_view run) { return run != "x"; };
  const EventSource::Each each = [this](const proto::RunEvent& event) { runs += event.run; };
};

}  // namespace

TEST_CASE("a source gives the wanted events, and counts the unreadable and the dropped ones", "[runs]") {
  SourceRig rig;
  const auto foreign = [](const std::string& run) {
    return R"({ "run": ")" + run +
           R"(", "v": 1, "outcome": "end", "time_ms": 1, "pipeline": "p", "step": "a" })";
  };
  rig.stream.bodies = {event_line("a") + event_line("x") + "\n" + event_line("b"), "", "[1]\n" + foreign("c"),
                       foreign("x"), R"({"v":1,"outcome":"dropped","time_ms":70,"count":3})"};
  EventSource& events = rig.open();
  rig.stream.bodies.push_back(event_line("later"));
  REQUIRE(events.read({}, rig.wants, rig.each));
  CHECK(rig.runs == "abc");
  const StreamNotes& notes = events.notes();
  CHECK(std::vector{notes.events, notes.unreadable, notes.dropped} == std::vector<uint64_t>{5, 2, 3});
  CHECK(notes.dropped_at_ms == 70);
  rig.events.reset();
  CHECK(rig.stream.logouts == 1);
}

TEST_CASE("a read from a time and the read of what is earlier give each event once", "[runs]") {
  SourceRig rig;
  rig.stream.bodies = {event_line("a"), event_line("b"), event_line("c"), event_line("d")};
  EventSource& events = rig.open();
  REQUIRE(events.read(2500, rig.wants, rig.each));
  REQUIRE(events.read_earlier(rig.wants, rig.each));
  REQUIRE(events.read_earlier(rig.wants, rig.each));
  CHECK(rig.runs == "cdab");
}

TEST_CASE("a follower goes on after a lost connection where it was, or at the front of a new stream",
          "[runs]") {
  SourceRig rig;
  rig.stream.bodies = {event_line("a"), event_line("b")};
  EventSource& events = rig.open();
  rig.stream.bodies.insert(rig.stream.bodies.end(), {event_line("c"), event_line("d")});
  rig.stream.is_lost_at = rig.stream.delivered + 1;
  const bool is_new = GENERATE(false, true);
  const auto goes_on = [&] {
    if (is_new && rig.runs == "c") rig.stream.bodies = {event_line("n")};
    return rig.runs.size() < 2;
  };
  REQUIRE(events.follow(rig.wants, rig.each, goes_on));
  CHECK(rig.runs == (is_new ? "cn" : "cd"));
  CHECK(rig.stream.logins == 2);
}

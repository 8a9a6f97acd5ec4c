#include "daemon/runs/stream_reader.h"

#include <numeric>

#include "test/support/catch.h"
#include "test/unit/daemon/runs/fake_stream.h"

using namespace bellhop;

namespace {

struct ReaderRig {
  explicit ReaderRig(size_t messages) { stream.bodies.resize(messages, "body"); }
  Result<void> read(StreamStart start, uint64_t last) {
    return reader.read(start, last, [this](uint64_t offset, std::string_view) { offsets.push_back(offset); });
  }

  test::FakeStream stream;
  test::FakeStreamLink link{stream};
  bool goes_on = true;
  StreamReader reader{link, [this] { return goes_on; }};
  std::vector<uint64_t> offsets;
};

}  // namespace

TEST_CASE("a stream's end is its last offset, whatever its count says", "[runs]") {
  for (const size_t messages : {0U, 1U, 2U, 10U}) {
    ReaderRig rig(messages);
    const auto end = rig.reader.find_end();
    REQUIRE(end);
    CHECK(end.value().exists);
    CHECK(end.value().last_offset == (messages == 0 ? std::nullopt : std::optional<uint64_t>(messages - 1)));
  }
}

TEST_CASE("a stream that is missing, forbidden, silent or a queue is not taken for an empty one", "[runs]") {
  ReaderRig rig(1);
  SECTION("missing") {
    rig.stream.exists = false;
    CHECK(!rig.reader.find_end().value().exists);
    CHECK(rig.read({}, 0).error() == "stream 'bellhop.runs' was deleted");
  }
  SECTION("forbidden") {
    rig.stream.is_forbidden = true;
    CHECK(rig.reader.find_end().error().ends_with("403 ACCESS_REFUSED"));
  }
  SECTION("silent") {
    rig.stream.answers = false;
    CHECK(rig.reader.find_end().error() == "the broker does not answer");
  }
  SECTION("a queue") {
    rig.stream.has_offsets = false;
    CHECK(rig.reader.find_end().error().starts_with("queue 'bellhop.runs' is not a stream"));
  }
}

TEST_CASE("a read gives credit beyond its prefetch, and ends at its last offset", "[runs]") {
  ReaderRig rig(1500);
  rig.stream.expired = 7;
  REQUIRE(rig.read({}, 1200));
  std::vector<uint64_t> expected(1194);
  std::iota(expected.begin(), expected.end(), 7);
  CHECK(rig.offsets == expected);
}

TEST_CASE("a read from a time skips what is older", "[runs]") {
  ReaderRig rig(5);
  REQUIRE(rig.read({StreamStart::Kind::time, 9}, 4));
  REQUIRE(rig.read({StreamStart::Kind::time, 3}, 4));
  CHECK(rig.offsets == std::vector<uint64_t>{3, 4});
}

TEST_CASE("a read that is cut short says why", "[runs]") {
  ReaderRig rig(5);
  std::string why;
  SECTION("stalled") {
    rig.stream.stalls_at = 2;
    why = "the broker does not send the rest of stream 'bellhop.runs'";
  }
  SECTION("deleted") {
    rig.stream.is_deleted_at = 2;
    why = "stream 'bellhop.runs' was deleted";
  }
  SECTION("lost") {
    rig.stream.is_lost_at = 2;
    why = "lost";
  }
  SECTION("stopped") {
    rig.goes_on = false;
    why = "stopped";
  }
  CHECK(rig.read({}, 4).error() == why);
}

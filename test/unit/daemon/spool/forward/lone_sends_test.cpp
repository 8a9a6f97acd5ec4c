#include "daemon/spool/forward/lone_sends.h"

#include "test/support/catch.h"

using namespace bellhop;

namespace {

using SendOutcome = PrivateChannel::Outcome;

SendOutcome refusal_with(uint16_t code) {
  return {SendOutcome::Kind::refused, code, ""};
}

}  // namespace

TEST_CASE("a message goes alone until the broker has taken one of its kind", "[spool][lone_sends]") {
  LoneSends sends;
  sends.note_outcome({"kind", "a"}, refusal_with(406));
  CHECK(sends.must_go_alone({"kind", "b"}));
  // A nack and a return leave the channel open.
  using enum SendOutcome::Kind;
  sends.note_outcome({"kind", "a"}, {GENERATE(acked, nacked, returned), 0, ""});
  CHECK_FALSE(sends.must_go_alone({"kind", "b"}));
  CHECK(sends.must_go_alone({"other kind", "a"}));

  sends.note_outcome({"", "a"}, {});
  CHECK(sends.must_go_alone({"", "a"}));
}

TEST_CASE("a large body goes alone until the broker has taken one as large", "[spool][lone_sends]") {
  constexpr uint64_t small_bytes_max = 64 << 10, large_bytes = 1 << 20;
  LoneSends sends;
  sends.note_outcome({"kind", "a", 1}, {});
  CHECK_FALSE(sends.must_go_alone({"kind", "a", small_bytes_max}));
  sends.note_outcome({"kind", "a", large_bytes}, refusal_with(406));
  CHECK(sends.must_go_alone({"kind", "a", small_bytes_max + 1}));
  sends.note_outcome({"kind", "a", large_bytes}, {});
  sends.note_outcome({"kind", "a", 1}, {});
  CHECK_FALSE(sends.must_go_alone({"kind", "a", large_bytes}));
  CHECK(sends.must_go_alone({"kind", "a", large_bytes + 1}));
}

TEST_CASE("an address goes alone while the broker refuses it for a permission", "[spool][lone_sends]") {
  LoneSends sends;
  sends.note_outcome({"kind", "a"}, {});
  sends.note_outcome({"kind", "a"}, refusal_with(406));
  CHECK_FALSE(sends.must_go_alone({"kind", "a"}));
  sends.note_outcome({"kind", "a"}, refusal_with(403));
  sends.note_outcome({"kind", "b"}, {});
  CHECK(sends.must_go_alone({"kind", "a"}));
  CHECK_FALSE(sends.must_go_alone({"kind", "b"}));
  sends.note_outcome({"kind", "a"}, {});
  CHECK_FALSE(sends.must_go_alone({"kind", "a"}));
}

// The states of a delivery, and what each kind of content can reach.
#include "daemon/proxy/channel/delivery.h"
#include "proto/claim_frame.h"
#include "proto/frame.h"
#include "test/support/catch.h"

using namespace bellhop;

namespace {

template <typename Stages, typename Stage>
constexpr bool has_stage = std::is_assignable_v<Stages&, Stage>;

static_assert(has_stage<decltype(Fetch::stage), stage::Ready> &&
              !has_stage<decltype(Fetch::stage), stage::Spilled>);
static_assert(!has_stage<decltype(RelayedContent::stage), stage::Fetching>);
static_assert(!has_stage<decltype(StepContent::stage), stage::Ready>);
static_assert(!std::is_default_constructible_v<Passkey<Fetcher>>);

WholeMessage message_with_body(std::string_view body) {
  WholeMessage message;
  put(message.method, as_bytes("method"));
  put(message.header, as_bytes("header"));
  put(message.body, as_bytes(body));
  return message;
}

Buffer relayed_frames_with_body(std::string_view body) {
  Buffer frames;
  message_with_body(body).put_frames(frames, 1, proto::frame_min_bytes);
  return frames;
}

}  // namespace

TEST_CASE("relayed frames are taken apart into the message that came, and stay as they are", "[session]") {
  const std::string body(3 * proto::frame_min_bytes, 'x');
  RelayedContent content{relayed_frames_with_body(body)};
  std::string expected = body;
  SECTION("a raw body") {}
  SECTION("an inline frame gets its prefix back") {
    content.is_unframed = true;
    expected.insert(0, as_text(proto::claim_inline_prefix));
  }
  const WholeMessage message = content.take_apart();
  CHECK(as_text(message.method) == "method");
  CHECK(as_text(message.header) == "header");
  CHECK(as_text(message.body) == expected);
  CHECK(content.head().body_bytes == expected.size());
  CHECK(content.frames == relayed_frames_with_body(body));
}

TEST_CASE("a park of a withheld message gets the header and the body that the client does not", "[session]") {
  Delivery delivery({}, {}, RelayedContent{relayed_frames_with_body("")});
  delivery.keep_withheld(Buffer{'h'}, Buffer{'b'});
  const WholeMessage message = delivery.relayed()->take_apart();
  CHECK(as_text(message.header) == "h");
  CHECK(as_text(message.body) == "b");
}

TEST_CASE("a claim holds a transfer's place only while a store is asked, and until it is handed",
          "[session]") {
  TransferSlots slots(1, 1);
  Delivery delivery({}, {}, ClaimContent{message_with_body("claim"), "key"});
  CHECK(delivery.is(Delivery::State::unfetched));
  delivery.begin_fetch(slots.take(), 0);
  CHECK(slots.is_full());
  SECTION("it waits") {
    delivery.wait("no answer");
    CHECK(delivery.waits_for_store());
    CHECK(delivery.failure_of_hold().counted_as == ParkReason::store_unavailable);
  }
  SECTION("it fails") {
    delivery.fail({ParkReason::missing, "gone"});
    CHECK(delivery.failure()->counted_as == ParkReason::missing);
  }
  SECTION("it ends") {
    delivery.end();
  }
  SECTION("it is handed") {
    delivery.take_object(nullptr);
    CHECK(slots.is_full());
    delivery.hand();
  }
  CHECK(!slots.is_full());
}

TEST_CASE("a failed claim that stands is the broker's message, and remembers its failure", "[session]") {
  Delivery delivery({.channel = 1}, {}, ClaimContent{message_with_body("claim"), "key"});
  delivery.fail({ParkReason::bad_key, "no key"});
  delivery.let_stand();
  Buffer frames;
  delivery.put_frames(frames, proto::frame_min_bytes);
  CHECK(frames == relayed_frames_with_body("claim"));
  CHECK(delivery.failure()->counted_as == ParkReason::bad_key);
}

TEST_CASE("a message that awaits its step frees its body for a spill, and still counts as held",
          "[session]") {
  Delivery delivery({}, {}, StepContent{message_with_body("body"), "step", {}});
  Buffer body = delivery.spill(nullptr, 0);
  CHECK(delivery.message()->body.capacity() == 0);
  CHECK(delivery.waits_for_store());
  delivery.bring_back();
  CHECK(delivery.is(Delivery::State::returning));
  delivery.unspill(std::move(body));
  CHECK(delivery.is(Delivery::State::waiting));
  CHECK(as_text(delivery.message()->body) == "body");
}

#include "daemon/runs/event_batches.h"

#include "daemon/broker/private_channel.h"
#include "daemon/wire/outbox.h"
#include "proto/method.h"
#include "proto/run_event.h"
#include "test/support/catch.h"

using namespace bellhop;

namespace {

struct BatchesRig {
  using Bodies = std::vector<std::string>;
  static constexpr uint16_t id = 2;
  static constexpr size_t frame_bytes = 131072;

  explicit BatchesRig(size_t room_batches = 100) : room(room_batches * EventBatches::batch_bytes) {
    connect();
  }

  // A new connection.
  void connect() {
    channel.emplace(id, outbox);
    outbox.clear();
    batches.take_back();
  }

  // The bodies that go to the broker; a notice of dropped events as "dropped N".
  Bodies post(const std::string& undeclared = "") {
    batches.post({*channel, frame_bytes, undeclared}, "shop");
    Bodies bodies;
    while (!outbox.empty()) {
      Buffer bytes;
      put(bytes, outbox.front());
      outbox.drop_front(bytes.size());
      for (Bytes rest = bytes; !rest.empty();) {
        const proto::Frame frame = proto::split_frame(rest, frame_bytes).frame;
        rest = rest.subspan(frame.raw.size());
        take(frame, bodies);
      }
    }
    return bodies;
  }

  void take(const proto::Frame& frame, Bodies& bodies) {
    if (frame.type == proto::frame_header) last_header.assign(frame.raw.begin(), frame.raw.end());
    if (frame.type == proto::frame_body) {
      const auto notice = proto::decode_run_event(as_text(frame.payload));
      bodies.push_back(notice ? "dropped " + std::to_string(notice->count)
                              : std::string(as_text(frame.payload)));
    }
    if (frame.type != proto::frame_method) return;
    const uint32_t method = proto::method_number(frame.payload);
    if (method == proto::method::channel_open)
      proto::put_empty_method(said, proto::method::channel_open_ok, id, 4);
    if (method == proto::method::confirm_select)
      proto::put_empty_method(said, proto::method::confirm_select_ok, id, 0);
    hear();
  }

  void hear() {
    const Buffer frames = std::exchange(said, {});
    for (Bytes rest = frames; !rest.empty();) {
      const proto::Frame frame = proto::split_frame(rest, frame_bytes).frame;
      REQUIRE(channel->on_frame(frame));
      rest = rest.subspan(frame.raw.size());
    }
  }
  void ack(uint64_t tag) {
    proto::put_ack(said, id, tag, true);
    hear();
  }
  // The latest batch, which is the channel's first.
  void give_back(std::string_view body) {
    proto::put_return(said, id, {312, "NO_ROUTE", "", proto::run_stream});
    put(said, last_header);
    proto::put_body_frames(said, id, as_bytes(body), frame_bytes);
    ack(1);
  }

  uint64_t written = 0, dropped = 0;
  const EventOutlet outlet{
      {}, [this](uint64_t events) { written += events; }, [this](uint64_t events) { dropped += events; }};
  Quota room;
  EventBatches batches{"/", outlet, room};
  Outbox outbox;
  std::optional<PrivateChannel> channel;
  Buffer said, last_header;
};

std::string full_batch(char letter) {
  std::string line(EventBatches::batch_bytes, letter);
  return line;
}

}  // namespace

TEST_CASE("events that wait together are one message, and count as written at its confirm", "[runs]") {
  BatchesRig rig;
  CHECK(rig.batches.add("a\n"));
  CHECK(!rig.batches.add("b\n"));
  CHECK(rig.post() == BatchesRig::Bodies{"a\nb\n"});
  CHECK(rig.written == 0);
  rig.ack(1);
  CHECK(rig.written == 2);
  CHECK(rig.room.used_bytes() == 0);
  CHECK(!rig.batches.has_more());
}

TEST_CASE("only so many batches are unanswered at a time", "[runs]") {
  BatchesRig rig;
  for (size_t i = 0; i < EventBatches::sent_max + 3; ++i) rig.batches.add(full_batch('a'));
  CHECK(rig.post().size() == EventBatches::sent_max);
  CHECK(rig.post().empty());
  rig.ack(2);
  CHECK(rig.post().size() == 2);
}

TEST_CASE("what a lost connection left unanswered is sent again, in its order", "[runs]") {
  BatchesRig rig;
  for (const char letter : {'a', 'b', 'c'}) rig.batches.add(full_batch(letter));
  rig.post();
  rig.ack(1);
  rig.batches.add("d");
  rig.connect();
  CHECK((rig.post() == BatchesRig::Bodies{full_batch('b'), full_batch('c'), "d"}));
  rig.ack(3);
  CHECK(rig.written == 4);
  CHECK(rig.dropped == 0);
}

TEST_CASE("events without room are dropped, and the notice of that outlasts a lost connection", "[runs]") {
  BatchesRig rig(1);
  for (size_t i = 0; i < EventBatches::reserved_batches + 3; ++i) rig.batches.add(full_batch('a'));
  CHECK(rig.dropped == 2);
  CHECK(rig.post().front() == "dropped 2");
  rig.connect();
  rig.batches.drop_waiting("the login is refused");
  CHECK(rig.dropped == 7);
  CHECK(rig.post() == BatchesRig::Bodies{"dropped 7"});
  rig.ack(1);
  CHECK(!rig.batches.has_more());
  CHECK(rig.written == 0);
}

TEST_CASE("a batch that is not taken waits for the next connection, unless it is forbidden", "[runs]") {
  BatchesRig rig;
  rig.batches.add("a\n");
  bool is_forbidden = false;
  SECTION("nacked") {
    rig.post();
    proto::put_nack(rig.said, BatchesRig::id, 1, false, false);
    rig.hear();
  }
  SECTION("the stream was deleted") {
    rig.post();
    rig.give_back("a\n");
  }
  SECTION("the stream cannot be declared") {
    rig.post("ACCESS_REFUSED");
    rig.give_back("a\n");
    is_forbidden = true;
  }
  SECTION("the user may not publish") {
    rig.post();
    proto::put_close(rig.said, proto::method::channel_close, BatchesRig::id, {403, "ACCESS_REFUSED", 60, 40});
    rig.hear();
    is_forbidden = true;
  }
  CHECK(!rig.batches.refusal().empty());
  rig.connect();
  CHECK(rig.batches.refusal().empty());
  CHECK(rig.post() == BatchesRig::Bodies{is_forbidden ? "dropped 1" : "a\n"});
  CHECK(rig.dropped == (is_forbidden ? 1 : 0));
  CHECK(rig.written == 0);
}

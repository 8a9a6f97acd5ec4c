// An outbox tells which frames the kernel has not taken whole, wherever a write has ended.
#include "daemon/wire/unsent_frames.h"

#include "daemon/wire/outbox.h"
#include "proto/frame.h"
#include "test/support/catch.h"
#include "test/support/tls_peer.h"

using namespace bellhop;

namespace {

// Body frames of one size. Each has its number, from 0 on, as its channel.
struct NumberedFrames {
  NumberedFrames(uint16_t frame_count, size_t payload_bytes)
      : count(frame_count), frame_bytes(payload_bytes + proto::frame_overhead_bytes) {
    for (uint16_t number = 0; number < count; ++number)
      proto::put_frame(bytes, proto::frame_body, number, Buffer(payload_bytes, proto::frame_end));
    outbox.report_to(&unsent);
  }
  void require_unsent_after(size_t sent_bytes) {
    outbox.discard();
    std::vector<size_t> numbers, expected;
    for (const Buffer& start : unsent.take()) numbers.push_back(load_u16(start.data() + 1));
    for (size_t number = sent_bytes / frame_bytes; number < count; ++number) expected.push_back(number);
    REQUIRE(numbers == expected);
  }

  const uint16_t count;
  const size_t frame_bytes;
  Buffer bytes;
  UnsentFrames unsent{[](const uint8_t* head) { return load_u32(head + 3) + proto::frame_overhead_bytes; }};
  Outbox outbox;
};

}  // namespace

TEST_CASE("a frame is unsent until its last byte is out, wherever two writes end", "[unsent]") {
  constexpr size_t all_bytes = 36;
  for (size_t first = 0; first <= all_bytes; ++first) {
    for (size_t second = 0; first + second <= all_bytes; ++second) {
      NumberedFrames frames(3, 4);
      frames.outbox.borrow(Bytes(frames.bytes).first(15));
      frames.outbox.append(Bytes(frames.bytes).subspan(15));
      frames.outbox.drop_taken(first);
      frames.outbox.own();
      frames.outbox.drop_taken(second);
      frames.require_unsent_after(first + second);
    }
  }
}

TEST_CASE("the start of an unsent frame has no held bytes, and is bounded", "[unsent]") {
  NumberedFrames frames(2, 5000);
  const Bytes bytes = frames.bytes;
  frames.outbox.append(bytes.first(10));
  frames.outbox.hold({bytes.subspan(10, 4000), nullptr});
  frames.outbox.append(bytes.subspan(4010));
  frames.outbox.drop_taken(2000);
  frames.outbox.discard();
  const Bytes second = bytes.subspan(frames.frame_bytes, UnsentFrames::start_bytes_max);
  REQUIRE(frames.unsent.take() ==
          std::vector{Buffer(bytes.begin(), bytes.begin() + 10), Buffer(second.begin(), second.end())});
}

TEST_CASE("a socket that fills and then breaks leaves the frames that its peer lacks", "[unsent]") {
  test::SocketPair pair;
  test::set_send_buffer(pair.a, 1);
  NumberedFrames frames(1000, 92);
  frames.outbox.borrow(frames.bytes);
  REQUIRE(frames.outbox.flush(pair.a) > 0);
  const size_t sent_bytes = test::read_some(pair.b, 1 << 20).size();
  REQUIRE(sent_bytes < frames.bytes.size());
  pair.close_b();
  REQUIRE(frames.outbox.flush(pair.a) == -1);
  frames.require_unsent_after(sent_bytes);
}

TEST_CASE("with TLS, a frame is unsent until the kernel has its last record", "[unsent]") {
  test::TlsRig rig;
  REQUIRE(rig.shake_hands() == TlsStream::Step::done);
  test::set_send_buffer(rig.pair.a, 1);
  // The smaller number is encrypted at once, and so leaves the outbox empty.
  NumberedFrames frames(GENERATE(as<uint16_t>{}, 400, 3000), 92);
  frames.outbox.borrow(frames.bytes);
  for (int flushes = GENERATE(1, 2, 5, 9, 20, 200); flushes > 0; --flushes) {
    REQUIRE(rig.stream->flush(rig.pair.a, frames.outbox) >= 0);
    rig.carry_up();
  }
  frames.require_unsent_after(rig.peer->heard.size());
}

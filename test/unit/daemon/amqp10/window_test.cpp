#include "daemon/amqp10/window.h"

#include "test/support/catch.h"

namespace bellhop::amqp10 {

namespace {

Composite peers_begin(uint32_t next_outgoing_id, uint32_t frames) {
  return {Descriptor::begin, {Value{}, uint_value(next_outgoing_id), uint_value(frames), uint_value(1)}};
}
Composite peers_flow(uint32_t next_incoming_id, uint32_t frames) {
  return {Descriptor::flow, {uint_value(next_incoming_id), uint_value(frames), uint_value(0), uint_value(1)}};
}
Composite peers_disposition(uint32_t first, uint32_t last) {
  return {Descriptor::disposition, {boolean_value(true), uint_value(first), uint_value(last)}};
}

}  // namespace

TEST_CASE("frames in flight count against a window that the peer announces") {
  Window window(false);
  window.on_begin(peers_begin(1, 5));
  for (int sent = 0; sent < 4; ++sent) window.count_frame();
  CHECK(window.room() == 1);
  window.on_flow(peers_flow(1, 5));
  CHECK(window.room() == 2);
  window.on_flow(peers_flow(1, 2));
  CHECK(window.room() == 0);
  window.on_flow(peers_flow(1, UINT32_MAX));
  CHECK(window.room() == UINT32_MAX - 3);
}

TEST_CASE("only a window that keeps its room survives the peer's 0") {
  for (const bool keeps_room : {false, true}) {
    Window window(keeps_room);
    window.on_begin(peers_begin(0, 5));
    window.on_flow(peers_flow(0, 0));
    CHECK(window.is_closed_by_peer());
    CHECK(window.room() == (keeps_room ? 5U : 0U));
  }
}

TEST_CASE("a flow counts the peer's transfers from its begin, across the wrap") {
  Window window(false);
  Composite flow{Descriptor::flow};
  window.stamp(flow);
  CHECK(!flow.has(Flow::next_incoming_id));
  window.on_begin(peers_begin(UINT32_MAX, 5));
  window.offer(10, false);
  for (int received = 0; received < 3; ++received) window.on_transfer();
  window.stamp(flow);
  CHECK(flow.u32(Flow::next_incoming_id) == 2);
  CHECK(flow.u32(Flow::incoming_window) == 7);
}

TEST_CASE("an offer is renewed at half, is never lowered, and closes at once") {
  Window window(false);
  window.offer(4, false);
  window.on_transfer();
  CHECK(!window.is_due(4, false));
  window.on_transfer();
  CHECK(window.is_due(4, false));
  window.offer(1, false);
  CHECK(!window.is_due(2, false));
  CHECK(window.is_due(4, true));
  window.offer(4, true);
  CHECK(window.is_due(1, false));
  CHECK(!window.is_due(4, true));
}

TEST_CASE("a disposition covers only ids that were given") {
  using Ids = std::pair<uint64_t, uint64_t>;
  Window window(false);
  CHECK(!window.ids_of(peers_disposition(0, 0)));
  for (int given = 0; given < 3; ++given) window.take_delivery_id();
  CHECK((window.ids_of(peers_disposition(1, 2)) == Ids{1, 2}));
  CHECK((window.ids_of(peers_disposition(UINT32_MAX, 1)) == Ids{0, 1}));
  CHECK(!window.ids_of(peers_disposition(3, 4)));
  CHECK(!window.ids_of(peers_disposition(2, 1)));
  CHECK(!window.ids_of(peers_disposition(UINT32_MAX - 1, UINT32_MAX)));
}

}  // namespace bellhop::amqp10

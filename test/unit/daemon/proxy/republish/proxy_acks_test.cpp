// ProxyAcks merges an ack only into its own last one, and only while that one still ends the outbox.
#include "daemon/proxy/republish/proxy_acks.h"

#include "test/unit/daemon/proxy/rig.h"

namespace bellhop::test::merged_acks {

// The client has acknowledged the first of its two deliveries. The rig lends its state only.
struct FirstAck {
  FirstAck() {
    for (const uint64_t tag : {1U, 2U}) channel.tags.add(tag, TagWindow::Owner::client);
    acks.pass_ack(channel, 1);
    channel.tags.settle_plain(1, false);
  }
  std::string with_second_ack() {
    acks.pass_ack(channel, 2);
    return taken(outbox);
  }

  Rig rig;
  Outbox outbox;
  BrokerWriter to_broker{outbox};
  Channels channels{*rig.memory, rig.state->meter};
  Channel& channel = channels.open(1);
  ProxyAcks acks{rig.state->events, to_broker};
};

TEST_CASE_METHOD(FirstAck, "two acks in a row become one", "[acks]") {
  CHECK(with_second_ack() == shown(ack(1, 2, true)));
}

TEST_CASE_METHOD(FirstAck, "an ack replaces no frame that has taken the place of the last ack", "[acks]") {
  SECTION("the outbox was read") {
    taken(outbox);
  }
  SECTION("the outbox was sent") {
    outbox.drop_taken(outbox.pending());
  }
  SECTION("the outbox was cleared") {
    outbox.clear();
  }
  outbox.append(ack(7, 1));
  CHECK(with_second_ack() == "7 ack 1, 1 ack 2");
}

TEST_CASE_METHOD(FirstAck, "an ack stays once a reader has seen it", "[acks]") {
  outbox.front();
  CHECK(with_second_ack() == "1 ack 1, 1 ack 2");
}

TEST_CASE_METHOD(FirstAck, "an ack stays if another frame has followed it", "[acks]") {
  // The outbox copies a small frame, and only refers to a large one.
  const Buffer frame = body_frame(7, std::string(GENERATE(1U, 3000U), 'x'));
  outbox.borrow(frame);
  CHECK(with_second_ack() == "1 ack 1, " + shown(frame) + ", 1 ack 2");
}

}  // namespace bellhop::test::merged_acks

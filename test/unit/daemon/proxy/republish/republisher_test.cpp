// The republisher alone: a message goes out on the private channel, and its outcome settles the input.
#include "daemon/proxy/republish/republisher.h"

#include "test/unit/daemon/proxy/rig.h"

using namespace bellhop;
using namespace bellhop::test;
namespace method = bellhop::proto::method;

namespace {

constexpr uint16_t own_id = Rig::private_id;
using Owner = TagWindow::Owner;

// Channel 1 has delivery 5 of consumer c. The rig lends its state only.
struct Republishing {
  explicit Republishing(Owner owner = Owner::client) {
    channel.tags.add(5, owner);
    channel.revoked.delivered(channel.tags, 5, "c");
  }
  void begin(std::optional<Destination> to, uint64_t input_tag = 5) {
    record = std::make_shared<Republisher::Replacement>();
    if (to) record->to = *to;
    if (to) record->frames = publish(own_id, to->exchange, to->routing_key, "copy", true, "id");
    record->done = [this](const Republisher::Outcome& outcome) { outcomes.push_back(outcome); };
    republisher.begin(channel, input_tag, record);
  }
  void broker(const Buffer& frames) {
    for (const Buffer& raw : split(frames)) REQUIRE(private_channel.on_frame(proto::whole_frame(raw)));
  }
  void open() {
    taken(outbox);
    broker(method_frame(own_id, method::channel_open_ok, [](Buffer& out) { put_u32(out, 0); }));
    taken(outbox);
    broker(method_frame(own_id, method::confirm_select_ok));
  }
  void nack() {
    Buffer frames;
    proto::put_nack(frames, own_id, 1, false, false);
    broker(frames);
  }
  void give_back(std::string_view exchange) {
    Buffer frames;
    proto::put_return(frames, own_id, {312, "NO_ROUTE", exchange, "k"});
    broker(joined({frames, header_frame(own_id, 0, "id"), ack(own_id, 1)}));
  }
  const Republisher::Outcome& outcome() {
    REQUIRE(outcomes.size() == 1);
    return outcomes.front();
  }

  Rig rig{"pipelines: { p: { steps: [ one, two ], advance: publish } }\n"};
  Outbox outbox;
  BrokerWriter to_broker{outbox};
  Channels channels{*rig.memory, rig.state->meter};
  Channel& channel = channels.open(1);
  PrivateChannel private_channel{own_id, outbox};
  BrokerExchanges exchanges{*rig.state, &private_channel};
  ProxyAcks proxy_acks{rig.state->events, to_broker};
  SessionPart session{*rig.state, rig.host(), *rig.memory, channels, rig.tasks};
  Renewals renewals{session};
  FailedPayloads failed_payloads{session, renewals};
  Republisher republisher{session, &private_channel, exchanges, proxy_acks, failed_payloads};
  std::shared_ptr<Republisher::Replacement> record;
  std::vector<Republisher::Outcome> outcomes;
};

}  // namespace

TEST_CASE("a republish acknowledges its input after the confirm", "[session]") {
  Republishing test(GENERATE(Owner::client, Owner::bellhop));
  test.begin(Destination{"e", "k"});
  test.open();
  CHECK(taken(test.outbox) == "9 publish e/k, 9 header 4, 9 body copy");
  CHECK(test.channel.tags.owner(5) == Owner::bellhop);
  CHECK(*test.channel.pending == 1);
  CHECK(test.outcomes.empty());
  test.broker(ack(own_id, 1));
  CHECK(taken(test.outbox) == "1 ack 5");
  CHECK(test.outcome().is_confirmed());
  CHECK_FALSE(test.outcome().no_queue_has_it);
  CHECK(*test.channel.pending == 0);
}

TEST_CASE("a failed republish leaves its input with its former owner", "[session]") {
  const Owner owner = GENERATE(Owner::client, Owner::bellhop);
  Republishing test(owner);
  test.begin(Destination{"", "k"});
  test.open();
  SECTION("nacked: a queue may have it all the same") {
    test.nack();
    CHECK_FALSE(test.outcome().no_queue_has_it);
  }
  SECTION("returned") {
    test.give_back("");
    CHECK(test.outcome().no_queue_has_it);
  }
  SECTION("refused") {
    test.broker(close(own_id, 403, "ACCESS_REFUSED"));
    CHECK(test.outcome().no_queue_has_it);
  }
  CHECK_FALSE(test.outcome().is_confirmed());
  CHECK(!taken(test.outbox).contains("1 ack"));
  CHECK(test.channel.tags.owner(5) == owner);
  CHECK(*test.channel.pending == 0);
}

TEST_CASE("a republish without a message only acknowledges its input", "[session]") {
  Republishing test;
  test.begin(std::nullopt);
  CHECK(taken(test.outbox) == "1 ack 5");
  CHECK(test.outcome().is_confirmed());
}

TEST_CASE("a republish acknowledges nothing that bellhop does not own", "[session]") {
  Republishing test;
  const bool has_input = GENERATE(false, true);
  test.begin(Destination{"e", "k"}, has_input ? 5 : 0);
  test.open();
  taken(test.outbox);
  if (has_input) test.channel.tags.clear();  // basic.recover
  test.broker(ack(own_id, 1));
  CHECK(taken(test.outbox).empty());
  CHECK(test.outcome().is_confirmed());
}

TEST_CASE("a republish that outlives its channel leaves the next of that number alone", "[session]") {
  Republishing test;
  test.begin(Destination{"e", "k"});
  test.open();
  taken(test.outbox);
  test.channels.remove(1);
  test.channels.open(1).tags.add(5, Owner::bellhop);
  test.broker(ack(own_id, 1));
  CHECK(taken(test.outbox).empty());
  CHECK(test.outcome().is_confirmed());
}

TEST_CASE("a return from an exchange that keeps messages counts as a confirm", "[session]") {
  Republishing test;
  test.begin(Destination{"later", "k"});
  test.open();
  test.give_back("later");
  CHECK(test.outcomes.empty());
  test.broker(close(own_id, 406,
                    "PRECONDITION_FAILED - inequivalent arg 'type' for exchange 'later' in vhost '/': "
                    "received 'direct' but current is 'x-delayed-message'"));
  CHECK(test.outcome().is_confirmed());
  CHECK(test.channel.tags.owner(5) == Owner::settled);
}

TEST_CASE("a republish goes to the step's queue if its pipeline has no exchange", "[session]") {
  Republishing test;
  test.begin(Destination{"p", "two", "p", "p.two"});
  test.open();
  test.broker(close(own_id, 404, "NOT_FOUND - no exchange 'p'"));
  test.open();
  CHECK(taken(test.outbox) == "9 publish /p.two, 9 header 4, 9 body copy");
  test.broker(ack(own_id, 1));
  CHECK(test.record->to.routing_key == "p.two");
}

TEST_CASE("an input of a cancelled consumer is republished only if its queue is gone", "[session]") {
  Republishing test;
  test.channel.revoked.cancelled(test.channel.tags, "c", "q");
  test.begin(Destination{"e", "k"});
  test.open();
  CHECK(taken(test.outbox) == "9 declare");
  SECTION("the queue exists") {
    test.broker(method_frame(own_id, method::queue_declare_ok));
    CHECK(taken(test.outbox).empty());
    CHECK(test.outcome().code == 406);
    CHECK(test.channel.tags.owner(5) == Owner::client);
  }
  SECTION("the answer to the cancel's question comes first, and says that the queue was replaced") {
    test.channel.revoked.forget("q");
    test.broker(method_frame(own_id, method::queue_declare_ok));
    CHECK(taken(test.outbox) == "9 publish e/k, 9 header 4, 9 body copy");
  }
  SECTION("the queue is gone") {
    test.broker(close(own_id, 404, "NOT_FOUND - no queue 'q'"));
    test.open();
    CHECK(taken(test.outbox) == "9 publish e/k, 9 header 4, 9 body copy");
  }
}

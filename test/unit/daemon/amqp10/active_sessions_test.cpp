// A round visits the AMQP 1.0 sessions that have work, and no others (amqp10/links.h).
#include "daemon/amqp10/links.h"
#include "test/support/catch.h"

namespace bellhop::amqp10::active_sessions {

using Numbers = std::vector<uint16_t>;

// Sessions 0 to 2 are idle, and the last one has a link.
struct IdleSessions {
  IdleSessions() {
    links.begin(0);
    links.begin(1);
    link_channel = links.attach(links.begin(2), 0, false)->channel;
    links.end_round();
  }
  Numbers active() const {
    Numbers numbers;
    for (const auto& [number, session] : links.active_sessions()) numbers.push_back(number);
    return numbers;
  }

  RelayOutput up, down;
  Links links{up, down};
  uint16_t link_channel = 0;
};

TEST_CASE_METHOD(IdleSessions, "an AMQP session that is handed out is active for that round", "[amqp10]") {
  CHECK(active().empty());
  links.at(link_channel);
  links.session(0);
  CHECK(active() == Numbers{0, 2});
  links.visit_sessions();
  links.remove(*links.session(0));
  CHECK(active() == Numbers{1, 2});
  links.end_round();
  CHECK(active().empty());
}

TEST_CASE_METHOD(IdleSessions, "an AMQP session with work stays active", "[amqp10]") {
  AmqpSession& session = *links.session(1);
  SECTION("its end waits") {
    session.order.push_back({AmqpSession::Step::Kind::end, {}});
  }
  SECTION("deliveries wait for the client's window") {
    session.backlogs++;
  }
  SECTION("it holds a publish") {
    session.hold({});
  }
  SECTION("the broker has closed its window") {
    session.broker.on_flow({Descriptor::flow});
  }
  links.end_round();
  CHECK(active() == Numbers{1});
}

}  // namespace bellhop::amqp10::active_sessions

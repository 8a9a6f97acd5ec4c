#include "daemon/amqp10/credit.h"

#include "test/support/catch.h"

namespace bellhop::amqp10 {

namespace {

constexpr uint32_t first_count = UINT32_MAX - 1;  // RabbitMQ too begins just before the wrap

// The client has granted `credit`, and `arrived` deliveries have come.
DeliveryCredit credit_after(uint32_t credit, bool drain, int arrived) {
  DeliveryCredit link;
  link.on_attach(first_count);
  link.on_client_flow({first_count, credit, drain});
  for (int each = 0; each < arrived; ++each) link.on_arrival();
  return link;
}

}  // namespace

TEST_CASE("a publisher gets the credit of kept messages back") {
  PublishCredit link(7);
  CHECK((link.on_broker_flow({std::nullopt, 100}) == LinkFlow{7, 100}));
  CHECK(!link.take_repeat());
  link.on_kept();
  link.on_kept();
  CHECK((link.take_repeat() == LinkFlow{9, 100}));
  CHECK(!link.take_repeat());
  CHECK((link.on_broker_flow({57, 100}) == LinkFlow{59, 100}));
  CHECK(link.count_for_broker(59) == 57);
}

TEST_CASE("the broker is asked for a delivery in the place of a kept one") {
  DeliveryCredit link = credit_after(2, false, 2);
  link.on_passed(2);
  CHECK(!link.take_repeat(false));
  CHECK(!link.is_idle());
  CHECK((link.take_repeat(true) == LinkFlow{first_count + 1, 2}));
  CHECK(link.is_idle());
  CHECK((link.on_client_flow({first_count + 1, 5}) == LinkFlow{first_count + 2, 5}));
}

TEST_CASE("a drain's answer waits behind the deliveries before it") {
  DeliveryCredit link = credit_after(5, true, 2);
  link.on_broker_flow({first_count + 5, 0, true}, {42});
  link.on_passed(1);
  CHECK(!link.take_broker_flow(true));
  link.on_passed(2);
  const auto answer = link.take_broker_flow(true);
  REQUIRE(answer);
  CHECK(answer->delivery_count == first_count + 5);
  CHECK(answer->frame == std::vector<uint8_t>{42});
  CHECK(link.is_idle());
}

TEST_CASE("a drain is repeated if a kept delivery has used its credit") {
  DeliveryCredit link = credit_after(1, true, 1);
  link.resolve(1);
  CHECK(!link.take_repeat(true));
  link.on_broker_flow({first_count + 1, 0, true}, {});
  CHECK(!link.take_broker_flow(true));
  CHECK((link.take_repeat(true) == LinkFlow{first_count + 1, 1, true}));
  link.on_broker_flow({first_count + 2, 0, true}, {});
  const auto answer = link.take_broker_flow(true);
  REQUIRE(answer);
  CHECK(answer->delivery_count == first_count + 1);
  CHECK((link.on_client_flow({first_count + 1, 3}) == LinkFlow{first_count + 2, 3}));
}

TEST_CASE("a drain ends in spite of kept deliveries if the queue is empty, or none may be asked for") {
  for (const uint32_t credit : {1U, 4U}) {
    DeliveryCredit link = credit_after(credit, true, 1);
    link.resolve(1);
    link.on_broker_flow({first_count + credit, 0, true}, {});
    const auto answer = link.take_broker_flow(credit != 1);
    REQUIRE(answer);
    CHECK(answer->delivery_count == first_count + credit);
    CHECK(!link.take_repeat(true));
    CHECK(link.is_idle());
  }
}

TEST_CASE("a drain that the client has replaced leaves it all its new credit") {
  DeliveryCredit link = credit_after(3, true, 1);
  link.on_broker_flow({first_count + 3, 0, true}, {});
  link.on_client_flow({first_count, 10});
  link.resolve(1);
  const auto answer = link.take_broker_flow(true);
  REQUIRE(answer);
  // Both sides have 8 left.
  CHECK(answer->delivery_count == first_count + 2);
  CHECK((link.take_repeat(true) == LinkFlow{first_count + 1, 10}));
}

TEST_CASE("held deliveries are carried over a drain, and need new credit") {
  DeliveryCredit link = credit_after(5, true, 2);
  CHECK(!link.take_broker_flow(true, true));
  link.on_broker_flow({first_count + 5, 0, true}, {});
  CHECK(link.take_broker_flow(true, true).value().delivery_count == first_count + 5);
  CHECK(link.last_with_credit() == 0);
  CHECK((link.on_client_flow({first_count + 5, 1, true}) == LinkFlow{first_count + 5, 0}));
  CHECK(link.last_with_credit() == 1);
  link.on_passed(1);
  CHECK(link.take_broker_flow(true).value().delivery_count == first_count + 6);
  link.on_client_flow({first_count + 6, 10});
  link.on_passed(2);
  CHECK(!link.take_broker_flow(true));
  // Both sides have 9 left.
  CHECK((link.take_repeat(true) == LinkFlow{first_count + 4, 10}));
  CHECK(link.last_with_credit() == UINT64_MAX);
}

TEST_CASE("the properties of a flow that is merged or dropped go with the next") {
  for (const bool is_held : {false, true}) {
    DeliveryCredit link = credit_after(1, true, 1);
    link.on_broker_flow({first_count + 1, 0}, {}, {7});
    link.on_broker_flow({first_count + 1, 0, true}, {});
    if (!is_held) {
      link.resolve(1);
      CHECK(!link.take_broker_flow(true));
      link.on_broker_flow({first_count + 2, 0, true}, {});
    }
    CHECK(link.take_broker_flow(true, is_held).value().properties == std::vector<uint8_t>{7});
  }
}

TEST_CASE("only a drain of credit that was in use is a stop") {
  DeliveryCredit poll = credit_after(5, false, 1), stop = credit_after(5, false, 1);
  poll.on_client_flow({first_count, 5, true});
  poll.on_passed(1);
  CHECK(!poll.is_stopped());
  stop.on_passed(1);
  stop.on_client_flow({first_count + 1, 4, true});
  CHECK(stop.is_stopped());
}

TEST_CASE("a kept delivery that is passed on after all takes its credit again") {
  DeliveryCredit link = credit_after(2, false, 1);
  link.resolve(1);
  REQUIRE(link.take_repeat(true));
  link.on_passed(1);
  CHECK((link.on_client_flow({first_count + 1, 2}) == LinkFlow{first_count + 1, 2}));
}

}  // namespace bellhop::amqp10

#include "daemon/proxy/channel/reused_number.h"

#include "test/support/catch.h"

using namespace bellhop;

TEST_CASE("each rule tells a delivery's channel on a reused number", "[session]") {
  using enum DeliveryAge;
  struct Row {
    int rule;
    std::vector<std::pair<const char*, uint64_t>> deliveries;
    DeliveryAge age_of_last;
  };
  const std::vector<Row> rows = {
      {1, {{"gone", 1}}, old},
      {1, {{"unanswered", 1}}, old},
      {1, {{"amq.ctag-never-told", 1}}, old},
      {2, {{"restored", 2}}, old},
      {2, {{"listener", 2}}, old_no_ack},
      {2, {{"fresh", 1}, {"restored", 1}}, old},
      {2, {{"restored", 1}, {"", 2}, {"restored", 1}}, old},
      {3, {{"restored", 1}, {"restored", 1}}, ambiguous},
      {3, {{"restored", 1}, {"fresh", 1}}, ambiguous},
      {3, {{"restored", 1}, {"", 1}}, ambiguous},
      {4, {{"restored", 2}, {"restored", 1}, {"restored", 2}}, current},
      {4, {{"", 1}, {"listener", 2}, {"restored", 3}}, current},
      {4, {{"listener", 1}, {"listener", 1}}, current},
      {4, {{"listener", 1}, {"fresh", 1}}, current},
      {4, {{"restored", 1}, {"caller", 2}, {"caller", 2}, {"restored", 2}}, current},
      {4, {{"restored", 1}, {"caller", 2}, {"caller", 3}, {"restored", 4}}, current},
  };
  Consumers before, now;
  for (const char* tag : {"gone", "restored", "unanswered"}) before.ask(tag, {"q"}, false);
  for (const char* tag : {"fresh", "restored"}) now.ask(tag, {"q"}, false);
  for (Consumers* each : {&before, &now}) each->ask("listener", {"q", true}, false);
  now.ask("unanswered", {"q"}, true);
  now.ask("caller", {"amq.rabbitmq.reply-to", true}, false);
  for (const Row& row : rows) {
    CAPTURE(row.rule, &row - rows.data());
    ReusedNumber number;
    number.on_broker_close(before);
    CHECK(number.age_of(1, "restored", before) == old);
    number.on_open();
    DeliveryAge age = current;
    for (const auto& [consumer_tag, tag] : row.deliveries) age = number.age_of(tag, consumer_tag, now);
    CHECK(age == row.age_of_last);
  }
}

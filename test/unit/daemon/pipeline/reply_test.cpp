// Tickets, and the book of tags that a reply has taken.
#include "daemon/pipeline/reply.h"

#include "daemon/proxy/channel/replied_tags.h"
#include "test/support/catch.h"

namespace bellhop {

TEST_CASE("a ticket names its channel and tag") {
  const std::string stem = ticket_stem("0f8fad5b-d9cb-469f-a165-70867728950e", 65535);
  const std::string text = stem + "4294967297";
  const Ticket ticket = parse_ticket(text).value_or(Ticket{});
  CHECK(ticket.stem == stem);
  CHECK(ticket.channel == 65535);
  CHECK(ticket.tag == 4294967297);
  for (size_t size = 0; size <= stem.size(); ++size) CHECK(!parse_ticket(stem.substr(0, size)));
}

TEST_CASE("a name that only begins like a ticket is none") {
  const std::string random = "bellhop.reply.0f8fad5b-d9cb-469f-a165-70867728950e";
  for (const char* const rest :
       {"", ".1", ".0.1", ".1.0", ".65536.1", ".-1.1", ".1.-1", ".1.1.1", ".a.1", "x1.1"})
    CHECK(!parse_ticket(random + rest));
  CHECK(!parse_ticket("bellhop.reply.orders.1.1"));
}

TEST_CASE("a replied tag is settled once, alone or by multiple") {
  RepliedTags tags;
  for (const uint64_t tag : {2U, 3U, 5U, 8U}) tags.add(tag);
  CHECK(tags.settle(3, false));
  CHECK(!tags.settle(3, false));
  CHECK(!tags.settle(6, true));
  CHECK(!tags.settle(2, false));
  CHECK(!tags.empty());
  CHECK(!tags.settle(0, true));
  CHECK(tags.empty());
}

TEST_CASE("the oldest of very many replied tags is still swallowed") {
  RepliedTags tags;
  for (uint64_t tag = 1; tag <= 10000; ++tag) tags.add(tag);
  CHECK(tags.settle(1, false));
  CHECK(tags.settle(10000, false));
  CHECK(!tags.settle(10001, false));
}

}  // namespace bellhop

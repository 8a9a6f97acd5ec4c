#include "daemon/proxy/channel/consumers.h"

#include "test/support/catch.h"

using namespace bellhop;

TEST_CASE("a named consumer is known as soon as it was asked for", "[session]") {
  Consumers consumers;
  consumers.ask("c", {"q", true}, true);
  REQUIRE(consumers.find("c") != nullptr);
  CHECK(consumers.find("c")->queue == "q");
  CHECK(consumers.has_no_ack());
  consumers.accept("c");
  CHECK(consumers.find("c")->queue == "q");
}

TEST_CASE("a consumer that the broker names is known with its answer", "[session]") {
  Consumers consumers;
  consumers.ask("mine", {"first"}, true);
  consumers.ask("", {"second", true}, true);
  CHECK(consumers.size() == 1);
  consumers.accept("mine");
  consumers.accept("amq.ctag-1");
  REQUIRE(consumers.find("amq.ctag-1") != nullptr);
  CHECK(consumers.find("amq.ctag-1")->queue == "second");
  CHECK(consumers.has_no_ack());
}

TEST_CASE("a cancelled consumer is known until the broker has answered", "[session]") {
  Consumers consumers;
  consumers.ask("c", {"q", true}, true);
  consumers.accept("c");
  consumers.cancel("c", true);
  CHECK(consumers.find("c") != nullptr);
  CHECK(consumers.end("c", true));
  CHECK(consumers.find("c") == nullptr);
  CHECK_FALSE(consumers.has_no_ack());
}

TEST_CASE("a consumer that is cancelled before it was accepted is forgotten as well", "[session]") {
  Consumers consumers;
  consumers.ask("c", {"q", true}, true);
  consumers.cancel("c", true);
  consumers.accept("c");
  CHECK(consumers.end("c", true));
  CHECK(consumers.size() == 0);
  CHECK_FALSE(consumers.has_no_ack());
}

TEST_CASE("a tag that is in use again is the new consumer's, whose end is its own cancel's", "[session]") {
  Consumers consumers;
  consumers.ask("c", {"old"}, true);
  consumers.accept("c");
  consumers.cancel("c", true);
  consumers.ask("c", {"new", true}, true);
  CHECK(consumers.end("c", true));
  REQUIRE(consumers.find("c") != nullptr);
  CHECK(consumers.find("c")->queue == "new");
  consumers.accept("c");
  consumers.cancel("c", false);
  CHECK_FALSE(consumers.end("c", true));
  CHECK(consumers.size() == 0);
  CHECK_FALSE(consumers.has_no_ack());
}

TEST_CASE("the broker's own cancel ends a consumer, and is told", "[session]") {
  Consumers consumers;
  consumers.ask("c", {"q"}, false);
  CHECK(consumers.end("c", false));
  CHECK(consumers.size() == 0);
  CHECK(consumers.end("unknown", false));
}

TEST_CASE("a tag's deliveries are a cancelled consumer's until its cancel is answered", "[session]") {
  Consumers consumers;
  for (const char* queue : {"first", "second", "third"}) {
    consumers.ask("c", {queue, true}, false);
    consumers.cancel("c", false);
  }
  consumers.cancel("unknown", true);
  CHECK(consumers.end("unknown", true));
  for (const char* queue : {"first", "second", "third"}) {
    CHECK(consumers.source_of("c")->queue == queue);
    CHECK(consumers.has_no_ack());
    CHECK_FALSE(consumers.end("c", true));
  }
  CHECK(consumers.source_of("c") == nullptr);
  CHECK_FALSE(consumers.has_no_ack());
}

TEST_CASE("the last 256 consumers that the broker has cancelled keep their deliveries", "[session]") {
  Consumers consumers;
  for (int i = 0; i <= 256; ++i) {
    consumers.ask(std::to_string(i), {"old"}, false);
    consumers.end(std::to_string(i), false);
  }
  CHECK(consumers.source_of("0") == nullptr);
  consumers.cancel("1", false);
  consumers.ask("1", {"new"}, false);
  CHECK(consumers.source_of("1")->queue == "old");
  consumers.end("1", true);
  CHECK(consumers.source_of("1")->queue == "new");
}

TEST_CASE("bellhop stops a consumer only after its consume-ok, and never a withheld one", "[session]") {
  const auto is_any = [](const Consumer&) { return true; };
  Consumers consumers;
  consumers.withhold("withheld", {"q"});
  consumers.ask("asked", {"q"}, true);
  CHECK(consumers.stop_if(is_any).empty());
  consumers.accept("asked");
  CHECK(consumers.stop_if(is_any) == std::vector<std::string>{"asked"});
  CHECK(consumers.at_broker("withheld") == Consumers::AtBroker::ended);
}

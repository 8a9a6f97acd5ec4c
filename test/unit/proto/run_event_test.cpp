#include "proto/run_event.h"

#include "test/support/catch.h"

using namespace bellhop::proto;

namespace {

RunEvent retry_event() {
  RunEvent event;
  event.outcome = RunOutcome::retry;
  event.time_ms = 1767225600123;
  event.run = "r1";
  event.pipeline = "p";
  event.service = "shop";
  event.step = "a";
  event.attempt = 2;
  event.work_ms = 0;
  event.delay_ms = 1000;
  event.reason = "no \"stock\"\n";
  event.is_undoing = true;
  return event;
}

std::string line_of(const RunEvent& event) {
  std::string line;
  put_run_event(line, event);
  REQUIRE(line.find('\n') == line.size() - 1);
  line.pop_back();
  return line;
}

}  // namespace

TEST_CASE("a run event is one line of JSON, and is read back", "[run_event]") {
  const std::string line = line_of(retry_event());
  REQUIRE(line ==
          R"({"v":1,"run":"r1","outcome":"retry","time_ms":1767225600123,"service":"shop","pipeline":"p",)"
          R"("step":"a","position":0,"attempt":2,"work_ms":0,"delay_ms":1000,"reason":"no \"stock\"\n",)"
          R"("undoing":true})");
  REQUIRE(decode_run_event(line) == retry_event());
  REQUIRE(peek_run(line).value() == "r1");
  for (size_t size = 0; size < line.size(); ++size) REQUIRE(!decode_run_event(line.substr(0, size)));
}

TEST_CASE("removals and edits are fields beside an outcome that every release knows", "[run_event]") {
  RunEvent event = retry_event();
  event.outcome = RunOutcome::failure;
  event.correlation_id = "c1";
  event.is_discarded = event.is_moved = event.has_edited_body = event.has_edited_headers = true;
  REQUIRE(decode_run_event(line_of(event)) == event);
}

TEST_CASE("a run event tells no stores from unknown ones", "[run_event]") {
  RunEvent event = retry_event();
  event.stores.emplace();
  REQUIRE(decode_run_event(line_of(event)) == event);
  event.stores = std::vector<PayloadStore>{{"claims", "0123456789ab"}, {"", "", true}};
  REQUIRE(line_of(event).contains(
      R"("stores":[{"name":"claims","place":"0123456789ab"},{"name":"","foreign":true}])"));
  REQUIRE(decode_run_event(line_of(event)) == event);

  const std::string begin =
      R"({"v":1,"run":"r","outcome":"hop","time_ms":1,"pipeline":"p","step":"a","stores":)";
  REQUIRE(decode_run_event(begin + R"([{"name":"a","new":[{"name":1}]}],"x":[1]})").value().stores ==
          std::vector<PayloadStore>{{"a"}});
  for (const char* wrong :
       {"1", "{}", R"(["a"])", "[[]]", R"([{"name":1}])", R"([{"name":{}}])", R"([{"foreign":"x"}])"})
    REQUIRE(!decode_run_event(begin + wrong + "}"));
}

TEST_CASE("a run event with the longest and worst texts is still readable", "[run_event]") {
  RunEvent event = retry_event();
  for (std::string* text : {&event.run, &event.pipeline, &event.service, &event.message_id, &event.step,
                            &event.next, &event.queue, &event.reason})
    *text = "\xff" + std::string(70000, '\1');
  const std::string line = line_of(event);
  REQUIRE(!peek_run(line));
  REQUIRE(decode_run_event(line).value().run == "\xEF\xBF\xBD" + std::string(254, '\1'));
}

TEST_CASE("a run event may have unknown fields, but no known one of another kind", "[run_event]") {
  const std::string begin = R"({"v":1,"run":"r","outcome":"hop","time_ms":1,"pipeline":"p","step":"a")";
  REQUIRE(
      decode_run_event(begin + R"(,"new":{"run":"other","step":[1,-2.5,null]},"next":null})").value().run ==
      "r");
  for (const char* wrong : {R"("v":2)", R"("outcome":"jump")", R"("attempt":"1")", R"("attempt":-1)",
                            R"("size":1.5)", R"("time_ms":18446744073709551615)", R"("step":"")",
                            R"("step":{})", R"("reason":[])", R"("undoing":1)", R"("run":"second")"}) {
    INFO(wrong);
    REQUIRE(!decode_run_event(begin + "," + wrong + "}"));
  }
  for (const char* other : {"", "1", "null", "[]", "{}", "\"x\""}) REQUIRE(!decode_run_event(other));
}

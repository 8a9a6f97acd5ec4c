#include "daemon/base/fixed_wait.h"

#include <string>

#include "test/support/catch.h"

namespace bellhop {
namespace {

TEST_CASE("test waits are names with milliseconds", "[fixed_wait]") {
  const auto none = parse_test_waits("");
  REQUIRE(none.ok());
  CHECK(none.value().empty());

  const auto two = parse_test_waits(std::string("linger=500,close=1"));
  REQUIRE(two.ok());
  const TestWaits expected{{"close", 1}, {"linger", 500}};
  CHECK(two.value() == expected);
}

TEST_CASE("a test wait that cannot be read is quoted in the error", "[fixed_wait]") {
  for (const std::string item :
       {"", "close", "close=", "close=0", "close=-1", "close=1s", "close=4294967296", "=5", "5", "clos=5"}) {
    CAPTURE(item);
    const auto waits = parse_test_waits("linger=500," + item + ",depths=500");
    REQUIRE_FALSE(waits.ok());
    CHECK(waits.error().starts_with("BELLHOP_TEST_WAITS: '" + item + "' must be NAME=MILLISECONDS"));
  }
}

TEST_CASE("a wait that no test sets keeps its length", "[fixed_wait]") {
  CHECK(fixed_wait_ms("close", 5000) == 5000);
}

}  // namespace
}  // namespace bellhop

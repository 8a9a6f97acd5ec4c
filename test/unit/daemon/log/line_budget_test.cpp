#include "daemon/log/line_budget.h"

#include "test/support/catch.h"

using namespace bellhop;

TEST_CASE("a budget of lines is renewed when its period is over", "[trouble]") {
  constexpr std::chrono::seconds period(10);
  LineBudget budget(2, period);
  const LineBudget::Clock::time_point start;
  for (const auto now : {start, start + period, start + 5 * period}) {
    CHECK(budget.take(now));
    CHECK(budget.take(now + period / 2));
    CHECK_FALSE(budget.take(now + period / 2));
  }
}

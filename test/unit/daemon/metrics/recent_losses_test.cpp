#include "daemon/metrics/recent_losses.h"

#include "test/support/catch.h"

using namespace bellhop;

namespace {

constexpr RecentLosses::Clock::time_point first_loss_at{std::chrono::hours(500'000)};

RecentLosses::Clock::time_point at_minute(int minute) {
  return first_loss_at + std::chrono::minutes(minute);
}

}  // namespace

TEST_CASE("a loss stays for an hour after the latest of its kind and queue", "[metrics]") {
  RecentLosses losses;
  losses.add(LossKind::ended_run, "a", "first", at_minute(0));
  losses.add(LossKind::ended_run, "b", {}, at_minute(0));
  losses.add(LossKind::rejected_run, "a", {}, at_minute(0));
  losses.add(LossKind::ended_run, "a", "second", at_minute(50));
  CHECK(losses.current(at_minute(60)).size() == 3);

  const auto later = losses.current(at_minute(110));
  REQUIRE(later.size() == 1);
  CHECK(later[0].count == 2);
  CHECK(later[0].reason == "second");
  CHECK(later[0].latest == at_minute(50));
  CHECK(losses.current(at_minute(111)).empty());

  losses.add(LossKind::ended_run, "a", {}, at_minute(111));
  CHECK(losses.current(at_minute(111)).at(0).count == 1);
}

TEST_CASE("the losses of too many queues are still counted", "[metrics]") {
  RecentLosses losses;
  for (size_t i = 0; i < RecentLosses::queues_max + 10; ++i)
    losses.add(LossKind::no_ack_delivery, std::to_string(i), std::string(10'000, 'x'), at_minute(0));
  const auto all = losses.current(at_minute(0));
  REQUIRE(all.size() == RecentLosses::queues_max + 1);
  CHECK(all[0].queue.empty());
  CHECK(all[0].count == 10);
  CHECK(all[0].reason.size() == RecentLosses::reason_bytes_max);

  losses.add(LossKind::no_ack_delivery, "new", {}, at_minute(61));
  CHECK(losses.current(at_minute(61)).at(0).queue == "new");
}

TEST_CASE("an ended run is no loss once its hop is confirmed", "[metrics]") {
  RecentLosses losses;
  losses.add_ended_run({"p", "a", "lost"}, "p.a", at_minute(0));
  losses.add_ended_run({"p", "a", "late"}, "p.a", at_minute(1));
  losses.went_on({"p", "b", "late"}, at_minute(1));
  CHECK(losses.current(at_minute(1)).at(0).count == 2);
  losses.went_on({"p", "a", "late"}, at_minute(1));
  CHECK(losses.current(at_minute(1)).at(0).count == 1);
  CHECK(losses.current(at_minute(1)).at(0).latest == at_minute(0));

  // This step's hops are now known to follow their acks.
  losses.add_ended_run({"p", "a", "next"}, "p.a", at_minute(2));
  CHECK(losses.current(at_minute(2)).at(0).count == 1);
  CHECK(losses.current(at_minute(3)).at(0).count == 2);

  losses.went_on({"p", "a", "other"}, at_minute(63));
  CHECK_FALSE(losses.may_have_open_runs("p", "a"));
  CHECK(losses.current(at_minute(63)).empty());
}

TEST_CASE("an ended run concerns only the hops of its own step, until it goes on", "[metrics]") {
  RecentLosses losses;
  losses.add_ended_run({"p", "a", "late"}, "p.a", at_minute(0));
  losses.add_ended_run({"q", "c", "lost"}, "q.c", at_minute(0));
  CHECK(losses.may_have_open_runs("p", "a"));
  CHECK_FALSE(losses.may_have_open_runs("p", "b"));
  CHECK_FALSE(losses.may_have_open_runs("q", "a"));
  losses.went_on({"p", "a", "late"}, at_minute(0));
  CHECK_FALSE(losses.may_have_open_runs("p", "a"));
  CHECK(losses.may_have_open_runs("q", "c"));
}

TEST_CASE("ended runs beyond those that are remembered still count", "[metrics]") {
  RecentLosses losses;
  for (size_t run = 0; run < RecentLosses::open_runs_max + 10; ++run)
    losses.add_ended_run({"p", "a", std::to_string(run % 100)}, "p.a", at_minute(0));
  CHECK(losses.current(at_minute(0)).at(0).count == RecentLosses::open_runs_max + 10);
}

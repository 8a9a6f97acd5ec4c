#include "daemon/cli/inspect/return_cost.h"

#include "test/support/catch.h"

using namespace bellhop;

namespace {

ReturnCost cost(QueueType type, std::optional<int64_t> limit, std::pair<int, int> version) {
  QueueKind kind;
  kind.type = type;
  kind.delivery_limit = limit;
  return cost_of_return(kind, version);
}

}  // namespace

TEST_CASE("a return counts on a quorum queue before RabbitMQ 4.3", "[return_cost]") {
  CHECK(cost(QueueType::quorum, {}, {3, 10}).counts);
  CHECK(cost(QueueType::quorum, {}, {4, 0}).counts);
  CHECK(cost(QueueType::quorum, {}, {4, 2}).counts);
  CHECK_FALSE(cost(QueueType::quorum, 5, {4, 3}).counts);
  CHECK_FALSE(cost(QueueType::classic, {}, {3, 10}).counts);
  CHECK_FALSE(cost(QueueType::stream, {}, {3, 10}).counts);
  CHECK(cost(QueueType::unknown, {}, {3, 10}).counts);
  CHECK(cost(QueueType::quorum, {}, {0, 0}).counts);
}

TEST_CASE("the limit is the queue's own, or 20 from RabbitMQ 4.0 on", "[return_cost]") {
  CHECK_FALSE(cost(QueueType::quorum, {}, {3, 13}).limit);
  CHECK(cost(QueueType::quorum, {}, {4, 0}).limit == 20);
  CHECK(cost(QueueType::quorum, 7, {4, 0}).limit == 7);
  CHECK_FALSE(cost(QueueType::quorum, -1, {4, 0}).limit);
  CHECK(is_always_close(cost(QueueType::quorum, -1, {3, 10})));
}

TEST_CASE("the fewer returns are left the closer a message is to its end", "[return_cost]") {
  const ReturnCost twenty{true, 20};
  CHECK(risk_of(twenty, {0}) == Risk::fine);
  CHECK(risk_of(twenty, {14}) == Risk::fine);
  CHECK(risk_of(twenty, {15}) == Risk::close);
  CHECK(risk_of(twenty, {19}) == Risk::close);
  CHECK(risk_of(twenty, {20}) == Risk::last);
  CHECK(risk_of(twenty, {25}) == Risk::last);
  const ReturnCost two{true, 2}, three{true, 3}, none{true, {}}, free{false, 2};
  CHECK(is_always_close(two));
  CHECK_FALSE(is_always_close(three));
  CHECK(risk_of(none, {1000}) == Risk::fine);
  CHECK(risk_of(free, {2, 1000}) == Risk::fine);
  CHECK(risk_of(free, {3}) == Risk::last);
}

TEST_CASE("delayed retry holds back what a nack returns, unless it is only for failures", "[return_cost]") {
  QueueKind kind;
  kind.type = QueueType::quorum;
  for (const std::string type : {"", "disabled", "failed", "returned", "all"}) {
    kind.delayed_retry = type;
    CHECK(cost_of_return(kind, {4, 3}).delays == (type == "returned" || type == "all"));
    CHECK_FALSE(cost_of_return(kind, {4, 2}).delays);
  }
}

TEST_CASE("a limit has to be proven, whatever the queue's argument says", "[return_cost]") {
  const ReturnCost old = cost(QueueType::quorum, INT32_MAX, {3, 10});
  CHECK_FALSE(needs_proof(old, {0}, 0));
  CHECK(needs_proof(old, {1}, 0));
  CHECK_FALSE(needs_proof(old, {4}, 5));
  CHECK(needs_proof(old, {5}, 5));
  const ReturnCost later = cost(QueueType::quorum, INT32_MAX, {4, 3});
  CHECK_FALSE(needs_proof(later, {0}, 0));
  CHECK(needs_proof(later, {1}, 0));
  CHECK_FALSE(needs_proof(later, {21}, 21));
  CHECK_FALSE(needs_proof(cost(QueueType::classic, {}, {4, 3}), {21}, 0));
}

// What a channel remembers of its unsettled deliveries, and which of them a `multiple` covers.
#include "daemon/proxy/channel/inputs.h"

#include "test/support/catch.h"

using namespace bellhop;

TEST_CASE("inputs are found by tag across gaps and removals", "[session]") {
  const auto plan = std::make_shared<const config::QueuePlan>();
  Inputs inputs;
  for (uint64_t tag = 2; tag <= 2000; tag += 2) inputs.add({tag, plan, {}});
  for (uint64_t tag = 4; tag < 2000; tag += 2) {
    if (tag != 1000) inputs.remove(tag);
  }
  for (uint64_t tag = 0; tag <= 2001; ++tag) {
    const Input* const found = inputs.find(tag);
    CHECK((found != nullptr && found->tag == tag) == (tag == 2 || tag == 1000 || tag == 2000));
  }
  CHECK(plan.use_count() == 4);
  TagWindow tags;
  tags.add(1000, TagWindow::Owner::client);
  for (const uint64_t tag : {2U, 1000U}) inputs.find(tag)->state = InputState::with_worker;
  inputs.remove_settled(tags);
  CHECK(inputs.find(2) == nullptr);
  CHECK(inputs.find(2000) != nullptr);  // it is still arriving, so its tag is not booked yet
  inputs.remove(2000);
  inputs.remove(1000);
  CHECK(inputs.empty());
}

TEST_CASE("a multiple covers the client's tags only", "[session]") {
  TagWindow tags;
  for (uint64_t tag = 1; tag <= 5; ++tag) tags.add(tag, TagWindow::Owner::client);
  tags.give(2, TagWindow::Owner::bellhop);
  CHECK(tags.covered_by_multiple(4) == std::vector<uint64_t>{1, 3, 4});
  CHECK(tags.covered_by_multiple(0) == std::vector<uint64_t>{1, 3, 4, 5});
  CHECK(tags.covered_by_multiple(2).empty());
  CHECK(tags.covered_by_multiple(6).empty());
}

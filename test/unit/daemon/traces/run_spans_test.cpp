#include "daemon/traces/run_spans.h"

#include "test/support/catch.h"

using namespace bellhop;

namespace {

std::string traceparent_of_run(const std::string& run, double sample) {
  proto::RunEvent event;
  event.run = run;
  return proto::encode_traceparent(context_of(event, sample));
}

}  // namespace

// Sidecars of different releases serve one run, so these values never change.
TEST_CASE("a run's id decides its trace, its root span and its sample", "[traces]") {
  CHECK(traceparent_of_run("0f8fad5b-d9cb-469f-a165-70867728950e", 1) ==
        "00-0f8fad5bd9cb469fa16570867728950e-ea37c006459c2ec4-01");
  CHECK(traceparent_of_run("order-17", 0) == "00-2e75e6f9518966ca271e642269e49478-2cbf681916b60e08-00");
}

TEST_CASE("a share of the runs is sampled, also if their ids only count up", "[traces]") {
  int sampled = 0;
  for (int number = 10000; number < 20000; ++number)
    sampled +=
        traceparent_of_run("00000000-0000-0000-0000-0000000" + std::to_string(number), 0.1).back() - '0';
  CHECK(sampled > 900);
  CHECK(sampled < 1100);
}

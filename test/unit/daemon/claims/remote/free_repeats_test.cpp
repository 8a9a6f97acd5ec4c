// Early repeats and throttled writes, without sockets and without a real clock.
#include "test/support/catch.h"
#include "test/unit/daemon/claims/remote/fake_service.h"

using namespace bellhop;

namespace {

// It has no retries, so every further attempt is a free one.
struct RepeatRig {
  std::shared_ptr<RemoteCall> start(Work work = Work::write, uint64_t bytes = 100000) {
    auto call = std::make_shared<RemoteCall>();
    call->work = work;
    call->payload_bytes = bytes;
    if (work == Work::write) call->request.body = std::make_shared<TextBody>("payload");
    call->on_failure = [this](uint32_t) { failures++; };
    call->done = [this](const RemoteAnswer& given) { (given.ok() ? successes : nacks)++; };
    client.start(call);
    return call;
  }
  // Answers the newest attempt.
  void answer(long status) const {
    REQUIRE(!network->running.empty());
    RemoteAnswer given;
    given.status = status;
    network->running.back()->answer(given);
  }
  void warm_up(uint64_t took_ms, int count = 20) {
    for (int i = 0; i < count; ++i) start();
    network->pass(took_ms);
    for (int i = 0; i < count; ++i) answer(200);
    network->attempts = successes = 0;
  }
  void check_repeat_after(uint64_t wait_ms) const {
    network->pass(wait_ms - 1);
    CHECK(network->attempts == 1);
    network->pass(1);
    CHECK(network->attempts == 2);
  }

  size_t failures = 0, successes = 0, nacks = 0;
  std::unique_ptr<S3Dialect> dialect = fake::dialect();
  fake::Network* network = new fake::Network;
  RemoteClient client{
      std::unique_ptr<RemoteTransport>(network), *dialect, std::make_shared<fake::Tokens>(), {}};
};

}  // namespace

TEST_CASE_METHOD(RepeatRig, "steady traffic does not postpone the end of a stalled request", "[remote]") {
  start();
  network->running.front()->stalled = true;
  for (int i = 0; i < 20; ++i) {
    start();
    answer(200);
    network->pass(10);
  }
  CHECK(nacks == 1);
  CHECK(network->idle_drops == 1);
}

TEST_CASE_METHOD(RepeatRig, "a straggler is repeated once, when it is far slower than usual", "[remote]") {
  const auto [usual_ms, samples, bytes, wait_ms] = GENERATE(table<uint64_t, int, uint64_t, uint64_t>(
      {{30, 20, 100000, 1000}, {2000, 20, 100000, 10000}, {30, 1, 100000, 4000}, {30, 20, 5000000, 10000}}));
  warm_up(usual_ms, samples);
  const auto call = start(Work::write, bytes);
  check_repeat_after(wait_ms);
  network->pass(29000);
  CHECK(network->attempts == 2);
  CHECK(network->idle_drops == 1);
  CHECK(call->may_have_been_done);
  answer(200);
  CHECK(successes == 1);
  CHECK(failures == 0);
}

TEST_CASE_METHOD(RepeatRig, "completions, single attempts and dropped uploads are not repeated early",
                 "[remote]") {
  warm_up(30);
  start()->payload_bytes.reset();
  start()->once = true;
  start()->is_undo = true;
  network->pass(29000);
  CHECK(network->attempts == 3);
}

TEST_CASE_METHOD(RepeatRig, "a pause of the process makes no straggler", "[remote]") {
  warm_up(30);
  start();
  network->alarm_at_ms = network->now_ms() + 20000;
  network->ring();
  check_repeat_after(900);
}

TEST_CASE_METHOD(RepeatRig, "a straggler's late failure leaves its repeat running", "[remote]") {
  warm_up(30);
  start()->races_repeat = true;
  check_repeat_after(1000);
  network->running.front()->end_as_stalled();
  answer(200);
  CHECK(successes == 1);
  CHECK(network->running.empty());
}

TEST_CASE_METHOD(RepeatRig, "a straggler decides once its repeats are refused", "[remote]") {
  const long refusal = GENERATE(403, 429, 500), first = GENERATE(200, 500);
  warm_up(30);
  start()->races_repeat = true;
  check_repeat_after(1000);
  while (network->running.size() == 2) {
    answer(refusal);
    network->pass(1000);
  }
  CHECK(nacks == 0);
  answer(first);
  CHECK((first == 200 ? successes : nacks) == 1);
  CHECK(network->running.empty());
}

TEST_CASE_METHOD(RepeatRig, "a straggler may succeed between two repeats", "[remote]") {
  warm_up(30);
  start()->races_repeat = true;
  check_repeat_after(1000);
  answer(500);
  answer(200);
  network->pass(5000);
  CHECK(successes == 1);
  CHECK(network->attempts == 2);
}

TEST_CASE("a steady share of refusals does not shrink the write window", "[remote]") {
  WriteWindow window;
  window.note_success(0);
  for (int i = 0; i < 4; ++i) window.note_refusal(0, 0, 10);
  for (uint64_t now_ms = 0; now_ms < 20000; now_ms += 80) {
    for (int i = 0; i < 3; ++i) window.note_success(now_ms);
    window.note_refusal(now_ms, now_ms, 10);
    REQUIRE(window.writes_max(now_ms) >= 10);
  }
}

TEST_CASE_METHOD(RepeatRig, "an early repeat that fails costs no retry", "[remote]") {
  warm_up(30);
  start();
  check_repeat_after(1000);
  answer(500);
  network->pass(100);
  CHECK(failures == 0);
  answer(500);
  CHECK(nacks == 1);
}

TEST_CASE_METHOD(RepeatRig, "ten stragglers are repeated, and more only if that helps", "[remote]") {
  warm_up(30);
  for (int i = 0; i < 30; ++i) start();
  network->pass(1000);
  CHECK(network->attempts == 40);
  answer(200);
  network->pass(20000);
  CHECK(network->attempts == 41);
  answer(200);
  network->pass(1000);
  CHECK(network->attempts == 41);
  CHECK(network->running.size() == 28);
}

TEST_CASE("a longer timeout delays early repeats", "[remote]") {
  const Stragglers stragglers(60000);
  CHECK_FALSE(stragglers.is_straggler(Stragglers::Direction::read, 0, 0, 7999));
  CHECK(stragglers.is_straggler(Stragglers::Direction::read, 0, 0, 8000));
}

TEST_CASE_METHOD(RepeatRig, "throttling lowers the writes at once for a while, and not the reads",
                 "[remote]") {
  warm_up(2000);
  for (int i = 0; i < 20; ++i) start();
  for (int i = 0; i < 15; ++i) answer(503);
  network->pass(500);
  CHECK(network->running.size() == 5);
  for (int i = 0; i < 20; ++i) start(Work::fetch);
  CHECK(network->running.size() == 25);
  network->pass(2600);
  CHECK(network->running.size() == 40);
  CHECK(failures == 0);
}

TEST_CASE_METHOD(RepeatRig, "throttling is free until the timeout, or until no write succeeds", "[remote]") {
  const bool others_succeed = GENERATE(true, false);
  warm_up(0);
  const auto throttled = start();
  while (nacks == 0 && network->now_ms() < 60000) {
    if (others_succeed) start();
    while (!network->running.empty())
      answer(&network->running.back()->request == &throttled->request ? 429 : 200);
    network->pass(50);
  }
  const uint64_t free_ms = others_succeed ? 30000 : 1000;
  CHECK(network->now_ms() >= free_ms);
  CHECK(network->now_ms() <= free_ms + 1200);
  CHECK(failures == 1);
}

TEST_CASE_METHOD(RepeatRig, "a background write is never repeated early", "[remote]") {
  warm_up(30);
  start()->is_in_background = true;
  network->pass(29000);
  CHECK(network->attempts == 1);
}

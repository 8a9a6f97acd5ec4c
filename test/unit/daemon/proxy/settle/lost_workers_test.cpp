// Workers that die, hang, or stop in order.
#include "test/unit/daemon/proxy/settle/worker_rig.h"

using namespace bellhop;
using namespace bellhop::test;

namespace {

void crash(WorkerRig& rig, int times) {
  for (int each = 0; each < times; ++each) {
    rig.end_waits();
    rig.start_worker();
    rig.vanish();
  }
}

}  // namespace

TEST_CASE("the oldest delivery fails when it ends its worker the second time", "[retry]") {
  WorkerRig rig("retry: [1s]");
  const bool has_ids = GENERATE(false, true), closes = GENERATE(false, true);
  rig.put_message(has_ids ? "first" : "", "poison");
  rig.put_message(has_ids ? "second" : "", "innocent");
  for (const size_t waiting : {0U, 1U}) {
    rig.start_worker();
    closes ? rig.close_channel() : rig.vanish();
    CHECK(rig.waiting.size() == waiting);
  }
  CHECK(rig.waiting.at(0).body == "poison");
  CHECK(retry_note_in(rig.waiting[0].fields()).value().reason == "worker lost");
  CHECK(rig.ready.size() == 1);
}

TEST_CASE("a job that cancels after two messages may leave the same third one twice", "[retry]") {
  WorkerRig rig("retry: [1s]");
  rig.put_message("left");
  const bool cancels = GENERATE(false, true);
  int stops = 0;
  for (; rig.waiting.empty() && stops < 5; ++stops) {
    for (const char* id : {"a", "b"}) rig.put_message(id + std::to_string(stops));
    std::swap(rig.ready.front(), rig.ready.back());
    rig.start_worker();
    rig.acknowledge(1);
    rig.acknowledge(2);
    if (cancels) rig.cancel_consumer();
    rig.vanish();
  }
  CHECK(stops == (cancels ? 3 : 2));
}

TEST_CASE("a loss is final only after another loss", "[retry]") {
  WorkerRig rig("retry: [1s, 5s]");
  rig.put_message("m");
  rig.start_worker();
  for (const uint64_t tag : {1U, 2U}) {
    rig.nack(tag);
    rig.end_waits();
    if (tag == 1) rig.deliver_ready();
  }
  rig.close_channel();
  crash(rig, 2);
  CHECK(rig.waiting.at(0).exchange == "bellhop.wait.5s.p.one");
  crash(rig, 2);
  CHECK(rig.dead_letters.at(0).text(error_header) == "exhausted 4 attempts: worker lost");
}

TEST_CASE("crashes do not count without delays, with on_crash: requeue, or in a shutdown", "[retry]") {
  const std::string keys = GENERATE("payload: read", "retry: [1s], on_crash: requeue", "retry: [1s]");
  WorkerRig rig(keys);
  if (keys == "retry: [1s]") rig.shared.drain.phase = EndPhase::settling;
  rig.put_message("m");
  crash(rig, 5);
  CHECK(rig.ready.size() == 1);
  CHECK((rig.waiting.empty() && rig.dead_letters.empty()));
}

TEST_CASE("a suspect that is answered is cleared, even among messages that look alike", "[retry]") {
  WorkerRig rig("retry: [1s]");
  for (int each = 0; each < 6; ++each) rig.put_message("same");
  for (int each = 0; each < 5; ++each) {
    rig.start_worker();
    rig.acknowledge(1);
    rig.vanish();
  }
  CHECK(rig.ready.size() == 1);
  CHECK(rig.waiting.empty());
}

TEST_CASE("after a loss the other deliveries go one at a time, unless the worker waits for more", "[retry]") {
  WorkerRig rig("retry: [1s]");
  for (const char* id : {"a", "b", "c", "d"}) rig.put_message(id);
  crash(rig, 2);
  rig.handed.clear();
  rig.start_worker();
  CHECK(rig.handed.size() == 1);
  SECTION("it answers") {
    rig.acknowledge(1);
    CHECK(rig.handed.size() == 2);
  }
  SECTION("it waits") {
    rig.pass_ms(OneAtATime::wait_ms_min);
    CHECK(rig.handed.size() == 3);
  }
}

TEST_CASE("rejects just before a cancel cost no attempt, and others do", "[retry]") {
  WorkerRig rig("retry: [1s]");
  for (const char* id : {"a", "b"}) rig.put_message(id);
  rig.start_worker();
  rig.reject(1);
  rig.reject(2);
  const bool is_in_time = GENERATE(false, true);
  rig.pass_ms(LostWorkers::cancel_wait_ms - (is_in_time ? 1 : 0));
  rig.cancel_consumer();
  CHECK(rig.ready.size() == (is_in_time ? 2 : 0));
  CHECK(rig.waiting.size() == (is_in_time ? 0 : 2));
}

TEST_CASE("with RabbitMQ 3 a stopping worker's requeues wait for its close", "[retry]") {
  WorkerRig rig("retry: [1s]");
  rig.state->broker_version = {3, 10};
  for (const char* id : {"a", "b"}) rig.put_message(id);
  rig.start_worker();
  rig.reject(1);
  rig.cancel_consumer();
  rig.nack(2);
  rig.pass_ms(LostWorkers::close_wait_ms - 1);
  CHECK(rig.ready.empty());
  if (GENERATE(false, true)) rig.close_channel();
  rig.pass_ms(1);
  CHECK(rig.ready.size() == 2);
  CHECK(rig.waiting.empty());
}

TEST_CASE("a result that waits for its store is no timeout", "[retry]") {
  WorkerRig rig("timeout: 2s");
  rig.put_message("m");
  rig.start_worker();
  rig.hop(1, std::string(100'000, 'x'));
  for (int second = 0; second < 10; ++second) rig.pass_ms(1000);
  rig.first->store(0, "aaaaaaaa-aaaa-4aaa-8aaa-aaaaaaaaaaaa");
  rig.serve();
  CHECK(rig.results.size() == 1);
  CHECK(rig.dead_letters.empty());
}

TEST_CASE("an idle worker has no oldest delivery", "[retry]") {
  WorkerRig rig("retry: [1s]");
  rig.put_message("m");
  rig.start_worker();
  const Counter& age_ms = rig.state->meter.oldest_unsettled_ms("p", "one");
  REQUIRE(age_ms.value() > 0);
  rig.hop(1, "result");
  CHECK(age_ms.value() == 0);
}

TEST_CASE("a timeout counts from when a delivery becomes the oldest", "[retry]") {
  const bool has_delays = GENERATE(false, true);
  WorkerRig rig(has_delays ? "timeout: 10s, retry: [1s]" : "timeout: 10s");
  for (const char* id : {"a", "b", "c"}) rig.put_message(id, id);
  rig.start_worker();
  const auto pass_s = [&rig](int seconds) {
    for (int each = 0; each < seconds; ++each) rig.pass_ms(1000);
  };
  pass_s(9);
  rig.acknowledge(1);
  pass_s(9);
  CHECK(rig.is_channel_open);
  CHECK(rig.state->meter.oldest_unsettled_ms("p", "one").value() == 18000);
  pass_s(2);
  CHECK(rig.closed_with == 406);
  const ModelMessage& failed = (has_delays ? rig.waiting : rig.dead_letters).at(0);
  CHECK(failed.body == "b");
  CHECK((has_delays ? retry_note_in(failed.fields()).value().reason : failed.text(error_header)) ==
        "timeout");
  CHECK(rig.ready.size() == 1);
  pass_s(1);
  CHECK(rig.state->meter.oldest_unsettled_ms("p", "one").value() == 0);
}

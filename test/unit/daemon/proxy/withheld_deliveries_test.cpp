// What passes a job that waits, for its store or because an earlier one must be alone with its worker.
#include "test/unit/daemon/proxy/claims.h"
#include "test/unit/daemon/proxy/settle/worker_rig.h"

namespace bellhop::test {

TEST_CASE("no_ack deliveries overtake a withheld job, and keep their own order", "[deliveries]") {
  WorkerRig rig("advance: ack");
  rig.put_message("suspect");
  rig.start_worker();
  rig.say(consume(1, direct_reply_queue, "replies", true));
  rig.broker(named(1, proto::method::basic_consume_ok, "replies"));
  rig.channel().one_at_a_time.add(1, rig.state->meter.now_ms, OneAtATime::wait_ms_min);
  rig.put_message("next", "next job");
  rig.deliver_ready();
  REQUIRE(rig.handed.size() == 1);

  rig.broker(half_of(deliver(1, "replies", 3, "answer")));
  CHECK(rig.to_client().empty());
  rig.broker(joined({body_frame(1, "wer"), deliver(1, "replies", 4, "more")}));
  CHECK(rig.to_client() ==
        "1 deliver 3, 1 header 6, 1 body ans, 1 body wer, 1 deliver 4, 1 header 4, 1 body more");
  rig.acknowledge(1);
  CHECK(rig.handed.back().body == "next job");
}

TEST_CASE("only a reply overtakes a job that waits for its store", "[deliveries]") {
  Rig rig;
  rig.open_with_consumer("jobs");
  rig.shared.temporary_queues.add(rig.state->queue_hash("mine"));
  const std::string reply_queue = GENERATE(std::string(direct_reply_queue), "mine");
  rig.client(joined({consume(1, reply_queue, "replies", true), consume(1, "news", "n", true)}));
  rig.broker(joined({named(1, proto::method::basic_consume_ok, "replies"),
                     named(1, proto::method::basic_consume_ok, "n"), claim(1, key_a)}));
  if (GENERATE(false, true)) is_unavailable(rig);
  rig.to_client();
  rig.broker(
      joined({deliver(1, "c", 2, "job"), deliver(1, "n", 3, "news"), deliver(1, "replies", 4, "answer")}));
  CHECK(rig.to_client() == "1 deliver 4, 1 header 6, 1 body answer");
}

TEST_CASE("a large reply overtakes a job only once its own payload is there", "[deliveries]") {
  Rig rig;
  rig.open_with_consumer("jobs");
  rig.client(consume(1, direct_reply_queue, "n", true));
  rig.broker(named(1, proto::method::basic_consume_ok, "n"));
  rig.to_client();
  rig.broker(joined({claim(1, key_a), deliver(1, "n", 2, as_text(claim_of(key_b)))}));
  const bool is_job_first = GENERATE(false, true);
  if (!is_job_first) std::swap(rig.first->asked.front(), rig.first->asked.back());
  rig.first->give("body");
  rig.turn();
  CHECK(rig.to_client().starts_with(is_job_first ? "1 deliver 1," : "1 deliver 2,"));
}

TEST_CASE("a timeout hands no further job to the worker that it closes", "[deliveries]") {
  const std::string closed = GENERATE("channel", "connection");
  WorkerRig rig("retry: [1m], timeout: 1s, on_timeout: close_" + closed);
  rig.put_message("hangs");
  rig.start_worker();
  rig.channel().one_at_a_time.add(1, rig.state->meter.now_ms, OneAtATime::wait_ms_min);
  rig.put_message("withheld");
  rig.deliver_ready();
  rig.holds_confirms = true;
  for (int count = 0; count < 15; ++count) rig.pass_ms(100);
  rig.put_message("late");
  rig.deliver_ready();
  if (GENERATE(false, true)) {
    rig.wait_ms(Closing::republish_wait_ms);  // the close leaves without the confirm
    rig.put_message("crossing");
    rig.deliver_ready();
  } else {
    rig.release_confirms();
  }
  rig.pass_ms(1000);
  CHECK(rig.waiting.size() == 1);
  CHECK((closed == "channel" ? rig.closed_with == 406 : rig.connection_closed.starts_with("320")));
  CHECK(rig.handed.size() == 1);
}

}  // namespace bellhop::test

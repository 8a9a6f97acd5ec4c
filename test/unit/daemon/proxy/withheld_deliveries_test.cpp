// What passes a delivery that is withheld because an earlier one must be alone with its worker.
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

}  // namespace bellhop::test

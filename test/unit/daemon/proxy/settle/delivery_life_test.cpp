// One delivery's life under any order of events. The model of the broker checks that each tag is settled
// once, and that bellhop acknowledges nothing without a confirmed successor.
#include <cstdlib>
#include <random>

#include "test/unit/daemon/proxy/settle/worker_rig.h"

using namespace bellhop;
using namespace bellhop::test;

namespace {

enum class Act : uint8_t {
  ack,
  nack,
  reject,
  drop,
  hop,
  bad_hop,
  cancel,
  close,
  loss,
  reload,
  refusal,
  pause,
  slow_broker,
  reply,
  half_reply,
  long_pause
};
constexpr std::array act_names{"ack",         "nack",  "reject",       "drop",      "hop",     "bad hop",
                               "cancel",      "close", "loss",         "reload",    "refusal", "pause",
                               "slow broker", "reply", "half a reply", "long pause"};

void reload(WorkerRig& rig, const std::string& step, bool is_odd) {
  config::Loaded loaded =
      config::load_text("broker: { url: 'amqp://user:secret@localhost', heartbeat: 0 }\n" +
                            WorkerRig::yaml(is_odd ? "retry: [2s]" : "retry: [1s, 3s], declare: true", step),
                        "test");
  rig.use(rig.snapshot_of(std::make_shared<const config::Config>(std::move(loaded.config)), {}));
}

// A new worker gets the message, does these things as far as its channel lives, and is gone.
void play(WorkerRig& rig, const std::string& step, const std::vector<Act>& acts, bool is_odd) {
  rig.start_worker();
  const bool replies = step == "advance: reply";
  bool has_closed = false;
  for (const Act act : acts) {
    if (has_closed || !rig.is_channel_open || act == Act::loss) break;
    // A tag that the broker no longer has is the broker's matter.
    const bool has_tag = rig.unsettled.contains(1);
    if (act == Act::ack && has_tag) rig.acknowledge(1);
    // The broker gets a bare ack only after the wait for an overtaken hop.
    if (act == Act::ack && step == "payload: read") rig.pass_ms(250);
    if (act == Act::nack && has_tag) rig.nack(1);
    if ((act == Act::reject || act == Act::drop) && has_tag) rig.reject(1, act == Act::reject);
    if (act == Act::hop) rig.hop(1, replies ? "result" : "");
    if (act == Act::bad_hop) rig.hop(1, "result");
    if (act == Act::reply && replies) rig.reply("result");
    if (act == Act::half_reply && replies) rig.reply(std::nullopt);
    if (act == Act::long_pause && !rig.holds_confirms) rig.pass_ms(rig.state->config().hold_max_ms);
    if (act == Act::cancel && rig.is_consuming) rig.cancel_consumer();
    if (act == Act::close) rig.close_channel();
    if (act == Act::reload) reload(rig, step, is_odd);
    if (act == Act::refusal) rig.publishes_to_nack = 3;
    if (act == Act::pause) rig.pass_ms(100);
    if (act == Act::slow_broker) rig.holds_confirms = true;
    has_closed = act == Act::close || act == Act::half_reply;
  }
  rig.release_confirms();
  rig.vanish();
  rig.publishes_to_nack = 0;
}

}  // namespace

TEST_CASE("a delivery is settled once, is never lost, and no order repeats for ever uncounted", "[retry]") {
  const char* const given = std::getenv("BELLHOP_TEST_SEED");
  const auto seed = given != nullptr ? std::strtoul(given, nullptr, 10) : std::random_device{}();
  INFO("BELLHOP_TEST_SEED=" << seed);
  const std::string step = GENERATE(as<std::string>{}, "payload: read", "advance: ack", "advance: reply");
  INFO(step);
  std::mt19937_64 random(seed);
  const char* const wanted = std::getenv("BELLHOP_TEST_STORIES");
  const int stories = wanted != nullptr ? std::min(std::stoi(wanted), 1000) : 1000;
  for (int story = 0; story < stories; ++story) {
    std::vector<Act> acts(random() % 7);
    std::string told;
    for (Act& act : acts) {
      act = static_cast<Act>(random() % act_names.size());
      told.append(act_names.at(static_cast<size_t>(act))).append("; ");
    }
    INFO(told);
    WorkerRig rig("retry: [1s, 3s], declare: true", step);
    rig.put_message(story % 2 == 0 ? "m" : "");
    // Three attempts and one more after a first loss, each of up to two deliveries.
    for (int deliveries = 0; deliveries < 8 && !rig.ready.empty(); ++deliveries) {
      play(rig, step, acts, deliveries % 2 != 0);
      rig.end_waits();
      REQUIRE(rig.ready.size() + rig.dead_letters.size() + rig.results.size() + rig.done + rig.dropped == 1);
    }
    for (const auto* place : {&rig.ready, &rig.dead_letters}) {
      for (const ModelMessage& message : *place) REQUIRE(message.body == "job");
    }
    for (const ModelMessage& message : rig.results)
      REQUIRE(message.body == (step == "advance: reply" ? "result" : "job"));
    // Only a worker that makes its own hops can end a run by an acknowledgement.
    if (step != "payload: read") REQUIRE(rig.done == 0);
    const auto has = [&acts](Act act) { return std::ranges::find(acts, act) != acts.end(); };
    // Only the configuration without `declare` leaves a reject to the broker.
    if (!has(Act::reload)) REQUIRE(rig.dropped == 0);
    // A refusal that may pass is meant to go uncounted. So is the requeue of a worker that stops in order.
    const auto cancel = std::ranges::find(acts, Act::cancel);
    const bool stops =
        cancel != acts.end() && (has(Act::reject) || std::find(cancel, acts.end(), Act::nack) != acts.end());
    if (!has(Act::refusal) && !stops) REQUIRE(rig.ready.empty());
  }
}

TEST_CASE("a broker that repeats an unsettled tag breaks the protocol", "[retry]") {
  WorkerRig rig("retry: [1s]");
  rig.put_message("m");
  rig.start_worker();
  const uint64_t tag = GENERATE(1U, 2U);
  const Buffer frame = method_frame(1, proto::method::basic_deliver, [tag](Buffer& out) {
    put_shortstr(out, "c");
    put_u64(out, tag);
    out.resize(out.size() + 3);
  });
  CHECK(rig.relay->on_broker_frame(proto::whole_frame(frame)) == (tag == 2));
}

// What a session reports of its messages, as an added listener, a tap and the counters see it.
#include <nlohmann/json.hpp>

#include "test/unit/daemon/proxy/claims.h"
#include "test/unit/daemon/proxy/settle/worker_rig.h"

using namespace bellhop;
using namespace bellhop::test;

namespace {

constexpr std::array event_names{"Published",     "PublishRefused",   "PublishDropped",  "Unroutable",
                                 "Started",       "StartReturned",    "StartForgotten",  "Delivered",
                                 "Waited",        "RetryReturned",    "ClaimTooLong",    "Unreadable",
                                 "Held",          "Restored",         "Unrestorable",    "ReturnGivenUp",
                                 "Parked",        "NotParked",        "Answered",        "AckedWithoutHop",
                                 "Rejected",      "Hopped",           "HopFailed",       "HopRefused",
                                 "Failed",        "FailureHeld",      "FailureRequeued", "ReplyUnroutable",
                                 "DamagedHeader", "PayloadNotCopied", "ClaimArrived",    "UnknownLastStep",
                                 "RejectNotKept", "ResendDropped",    "LikelyOwnRetry",  "CallerMissed",
                                 "AwaitsReload",  "EndedEarly",       "AckedAfterCopy",  "Settled",
                                 "InputMatched",  "RunAbandoned",     "RequeuedAgain"};
static_assert(event_names.size() == std::variant_size_v<AnyEvent>);

// A listener of the test's own.
class Witness {
 public:
  explicit Witness(Rig& rig) : rig_(rig) {
    rig.shared.add_listener([this](const MessageEvent& event) {
      seen_ += (seen_.empty() ? "" : ", ") + std::string(event_names[event.what.index()]);
      if (event.run) seen_ += std::string(" (") + proto::name_of(event.run->outcome) + ")";
      message = event.message();
      if (event.run) run = event.run;
    });
  }
  ~Witness() { rig_.shared.listeners.clear(); }
  // Since the last call, each with the outcome for its run.
  std::string seen() { return std::exchange(seen_, {}); }

  MessageFacts message;  // of the latest
  RunPlace run;

 private:
  Rig& rig_;
  std::string seen_;
};

std::vector<nlohmann::json> lines_of(Taps::Tap& tap) {
  std::vector<nlohmann::json> lines;
  for (std::string line; tap.next(line);) lines.push_back(nlohmann::json::parse(line));
  return lines;
}

uint64_t hops_of_step_one(const Rig& rig, HopOutcome outcome) {
  const Meter& meter = *rig.shared.meter;
  return meter.totals().hops[meter.names()->step("p", "one")][static_cast<size_t>(outcome)];
}

// The broker returns the publish that it was just sent on channel 1.
void return_last_publish(Rig& rig) {
  Buffer sent, back;
  for (Outbox& out = rig.broker_outbox; !out.empty(); out.drop_front(out.front().size()))
    put(sent, out.front());
  const std::vector<Buffer> frames = split(sent);
  REQUIRE(frames.size() == 3);
  const proto::Publish publish = proto::decode_publish(proto::whole_frame(frames[0]).payload).value();
  proto::put_return(back, 1, {312, "NO_ROUTE", publish.exchange, publish.routing_key});
  rig.broker(joined({back, frames[1], frames[2]}));
}

}  // namespace

TEST_CASE("facts are read once for all listeners, and not at all if none asks", "[events]") {
  Rig rig;
  int reads = 0;
  const auto read = [&reads] { return MessageFacts{.message_id = std::to_string(++reads)}; };
  rig.state->events.report(event::Published{}, read);
  CHECK(reads == 0);
  const auto tap = rig.shared.taps.begin("");
  Witness witness(rig);
  rig.state->events.report(event::Published{}, read);
  CHECK(reads == 1);
  CHECK(witness.message.message_id == "1");
  CHECK(lines_of(*tap).at(0)["message_id"] == "1");
}

TEST_CASE("a listener sees publishes that are relayed, offloaded and refused", "[events]") {
  Rig rig(std::string(offloads_ten_bytes) + "limits: { message_bytes: 1KiB }\n");
  Witness witness(rig);
  rig.open_with_confirms();
  rig.client(publish(1, "e", "k", "small", false, "m1"));
  CHECK(witness.seen() == "Published");
  CHECK(witness.message.address == MessageAddress{"e", "k"});
  CHECK(witness.message.message_id == "m1");

  rig.client(publish(1, "e", "k", "0123456789"));
  CHECK(witness.seen().empty());
  rig.first->store(0, "key-1");
  rig.turn();
  CHECK(witness.seen() == "Published");
  CHECK(witness.message.key == "key-1");
  CHECK(witness.message.size_bytes == 10);

  rig.client(publish(1, "e", "k", std::string(2000, 'x')));
  CHECK(witness.seen() == "PublishRefused, PublishDropped");
}

TEST_CASE("a listener sees a tracked run start, or its start come back", "[events]") {
  Rig rig(
      "pipelines: { p: { steps: [ one, two ], advance: publish, track: true } }\n"
      "routes: [ { name: r, match: { exchange: e }, slip: { pipeline: p } } ]\n");
  Witness witness(rig);
  const auto start = [&rig] {
    // The body waits until the broker has said that the pipeline has its exchange.
    const std::vector<Buffer> frames = split(publish(1, "e", "k", "job"));
    rig.client(joined({frames[0], frames[1]}));
    REQUIRE(rig.relay->on_client_frame(proto::whole_frame(frames[2])) == WaitReason::destination);
    rig.open_private_channel();
    rig.to_broker();
    rig.broker(method_frame(Rig::private_id, proto::method::exchange_declare_ok));
    rig.client(frames[2]);
  };
  SECTION("confirmed") {
    rig.open_with_confirms();
    start();
    CHECK(witness.seen() == "Published");
    rig.broker(ack(1, 1));
    CHECK(witness.seen() == "Started (start)");
    CHECK(witness.run->pipeline == "p");
  }
  SECTION("without room for its event") {
    rig.shared.tracked_starts.set_bytes_max(1);
    rig.open_with_confirms();
    start();
    CHECK(witness.seen() == "Published, StartForgotten");
  }
  SECTION("returned, without confirms") {
    rig.open();
    start();
    CHECK(witness.seen() == "Published, Started (start)");
    CHECK(witness.run->is_unconfirmed);
    // Behind a close, bellhop does not ask whether the exchange keeps what it returns.
    rig.state->closing = true;
    return_last_publish(rig);
    CHECK(witness.seen() == "Unroutable, StartReturned (failure)");
  }
}

TEST_CASE("a listener sees what becomes of a claim", "[events]") {
  Rig rig;
  Witness witness(rig);
  rig.open_with_consumer("q");
  rig.broker(joined({claim(1, key_a), deliver(1, "c", 2, "small")}));
  CHECK(witness.seen().empty());
  SECTION("held, then restored") {
    is_unavailable(rig);
    CHECK(witness.seen() == "Held");
    CHECK(witness.message.key == key_a);
    rig.wait_ms(1000);
    rig.first->give("payload");
    rig.turn();
    CHECK(witness.seen() == "Restored, Delivered, Delivered");
    CHECK(witness.message.size_bytes == 5);
    CHECK(witness.message.queue == "q");
  }
  SECTION("missing") {
    is_missing(rig);
    CHECK(witness.seen() == "Unrestorable, Delivered");
    rig.open_private_channel();
    SECTION("and parked") {
      rig.broker(ack(Rig::private_id, 1));
      CHECK(witness.seen() == "Parked");
    }
    SECTION("and its park nacked") {
      Buffer nack;
      proto::put_nack(nack, Rig::private_id, 1, false, false);
      rig.broker(nack);
      CHECK(witness.seen() == "NotParked");
    }
    CHECK(witness.message.key == key_a);
  }
}

TEST_CASE("a listener sees a claim that is too long, and a return that is given up", "[events]") {
  Rig rig(offloads_ten_bytes);
  Witness witness(rig);
  SECTION("too long") {
    rig.open_with_consumer("q");
    rig.broker(claim(1, std::string(70000, 'k')));
    CHECK(witness.seen() == "ClaimTooLong, Delivered");
  }
  SECTION("given up") {
    rig.open_with_confirms();
    rig.broker(returned_claim(rig));
    is_missing(rig);
    CHECK(witness.seen() == "Published, Unrestorable, ReturnGivenUp");
    CHECK(witness.message.is_return);
  }
}

TEST_CASE("a listener sees each answer of a worker, with its run's event", "[events]") {
  WorkerRig rig("retry: [1s], track: true");
  Witness witness(rig);
  rig.put_message("m");
  rig.start_worker();
  CHECK(witness.seen() == "Delivered");
  rig.pass_ms(30);
  SECTION("a hop") {
    rig.hop(1, "result");
    CHECK(witness.seen() == "Answered, Hopped (hop)");
    CHECK(witness.run->next == "two");
    CHECK(witness.run->work_ms == 30);
  }
  SECTION("a hop that the broker nacks") {
    rig.publishes_to_nack = 1;
    rig.hop(1, "result");
    CHECK(witness.seen() == "Answered, HopFailed");
  }
  SECTION("a hop that bellhop refuses") {
    Buffer fields;
    proto::put_field(fields, ack_header, int64_t{1});
    proto::put_field(fields, proto::itinerary_header, "no itinerary");
    rig.say(publish(1, "bellhop.next", "", "result", false, "", fields));
    CHECK(witness.seen() == "Answered, HopRefused, PublishRefused");
  }
  SECTION("an acknowledgement") {
    rig.acknowledge(1);
    rig.pass_ms(3000);  // it might have overtaken a hop
    CHECK(witness.seen() == "Settled, Answered, AckedWithoutHop (ack), EndedEarly");
    CHECK(witness.run->work_ms == 30);
  }
  SECTION("an acknowledgement where the file's pipeline ends before the run does") {
    config::Loaded loaded = config::load_text(
        "broker: { url: 'amqp://user:secret@localhost', heartbeat: 0 }\npipelines: { p: { steps: [one] } }",
        "test");
    rig.use(rig.snapshot_of(std::make_shared<const config::Config>(std::move(loaded.config)), {}));
    rig.acknowledge(1);
    rig.pass_ms(3000);
    CHECK(witness.seen() == "Settled, Answered, EndedEarly, Parked");
  }
  SECTION("a reject") {
    rig.reject(1, false);
    CHECK(witness.seen() == "Settled, Answered, Rejected (failure), EndedEarly");
  }
  SECTION("nacks, until no attempt is left") {
    rig.nack(1);
    CHECK(witness.seen() == "Settled, Answered, Failed (retry)");
    rig.end_waits();
    rig.deliver_ready();
    CHECK(witness.seen() == "RetryReturned, Waited, Delivered");
    CHECK(witness.message.attempt == 2);
    rig.nack(2);
    CHECK(witness.seen() == "Settled, Answered, EndedEarly, Failed (failure)");
    CHECK(witness.run->queue == "p.one.dlq");
  }
  SECTION("a nack whose copy the broker does not take") {
    rig.publishes_to_nack = SIZE_MAX;
    rig.nack(1);
    for (int i = 0; i < 100 && rig.ready.empty(); ++i) rig.pass_ms(rig.config->hold_max_ms / 20);
    const std::string seen = witness.seen();
    CHECK(seen.starts_with("Settled, Answered, FailureHeld"));
    CHECK(seen.ends_with("FailureHeld, FailureRequeued"));
  }
}

TEST_CASE("a listener sees a reply that has no input", "[events]") {
  WorkerRig rig("retry: [1s]", "advance: reply");
  Witness witness(rig);
  rig.start_worker();
  rig.say(publish(1, "", "bellhop.reply.stale", "result", false, "late"));
  CHECK(witness.seen() == "ReplyUnroutable");
  CHECK(witness.message.message_id == "late");
}

TEST_CASE("a hop is tapped when it is counted: at the broker's outcome", "[events]") {
  WorkerRig rig("retry: [1s]");
  rig.put_message("m");
  rig.start_worker();
  const auto tap = rig.shared.taps.begin("");
  const HopOutcome outcome = GENERATE(HopOutcome::forwarded, HopOutcome::refused);
  rig.publishes_to_nack = outcome == HopOutcome::refused ? 1 : 0;
  rig.holds_confirms = true;
  rig.hop(1, "result");
  CHECK(lines_of(*tap).empty());
  CHECK(hops_of_step_one(rig, outcome) == 0);
  rig.release_confirms();
  const auto lines = lines_of(*tap);
  REQUIRE(lines.size() == 1);
  CHECK(lines[0]["to_routing_key"] == "two");
  CHECK(lines[0]["outcome"] == hop_outcome_names[static_cast<size_t>(outcome)]);
  CHECK(hops_of_step_one(rig, outcome) == 1);
}

TEST_CASE("a tap leaves the fast path on, and shows the same as frame by frame", "[events]") {
  const std::string rules = R"(
stamp: { message_id: keep, delivery_mode: keep }
routes:
  - { name: plain, match: { exchange: plain } }
  - { name: moved, match: { exchange: moved }, to: { exchange: other }, headers: { tenant: acme } }
)";
  Rig whole(rules), by_frames(rules);
  whole.open();
  by_frames.open();
  const auto whole_tap = whole.shared.taps.begin(""), frames_tap = by_frames.shared.taps.begin("");
  // The second `moved` gets a copy of the first one's stamp.
  const Buffer batch =
      joined({publish(1, "plain", "k", "one", false, "id"), publish(1, "moved", "k", "three", false, "id"),
              publish(1, "moved", "k", "eleven", false, "id")});
  CHECK(whole.relay->on_whole_publishes(batch) == batch.size());
  whole.turn();
  by_frames.client_by_frames(batch);
  auto lines = lines_of(*whole_tap), expected = lines_of(*frames_tap);
  for (auto* each : {&lines, &expected}) {
    for (nlohmann::json& line : *each) line.erase("time");
  }
  CHECK(lines == expected);
  REQUIRE(lines.size() == 3);
  CHECK(lines[2]["to_exchange"] == "other");
  CHECK(lines[2]["size"] == 6);
}

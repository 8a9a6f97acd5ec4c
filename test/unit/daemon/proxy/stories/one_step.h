// What the short stories share (ending/story.h, prefetch.h, refused_parks.h and twins.h): one sidecar, whose
// pipeline `p` begins with the step `one`, which advances by ack.
#pragma once

#include "config/plan_header.h"
#include "proto/routing_slip.h"
#include "test/unit/daemon/proxy/stories/sidecar.h"
#include "test/unit/daemon/proxy/stories/story.h"

namespace bellhop::test::model {

class OneStepStory {
 public:
  Clock clock;
  std::set<std::string_view> trait_names;

 protected:
  explicit OneStepStory(uint64_t seed) : clock(seed) {
    simulated_epoch_ms = &clock.now_ms;
    broker.version = clock.one_in(2) ? std::pair(3, 10) : std::pair(4, 3);
    broker.is_quorum = false;
    broker.queue = "p.one";
    broker.rejects = Broker::Rejects::dead_lettered;
    broker.on_taken_back = [](const Message&, const Broker::Peer&, bool) {};
    store->is_exact = true;
  }
  ~OneStepStory() {
    sidecar.reset();
    simulated_epoch_ms = nullptr;
    forget_broker_size_limit();
  }

  // True once in so many stories.
  bool has(std::string_view trait, uint64_t one_in) {
    if (!clock.one_in(one_in)) return false;
    trait_names.insert(trait);
    return true;
  }
  // Both texts begin with a comma, or are empty. So may `listener` be.
  void start(const std::string& step_keys, const std::string& later_steps, MessageListener listener) {
    std::string traits;
    for (const std::string_view name : trait_names) traits += std::string(name) + "; ";
    clock.note(traits + "the step has advance: ack" + step_keys);
    config::Loaded loaded =
        config::load_text("broker: { url: 'amqp://localhost', heartbeat: 0s" + broker_keys +
                              " }\n"
                              "stores: { bucket: { type: memory } }\n"
                              "claim_check: { store: bucket }\n"
                              "pipelines: { p: { declare: true, steps: [{ name: one, advance: ack" +
                              step_keys + " }" + later_steps + "] } }",
                          "test");
    CAPTURE(loaded.errors);
    REQUIRE(loaded.errors.empty());
    file_ = std::make_shared<const config::Config>(std::move(loaded.config));
    sidecar.emplace(clock, broker, std::vector<std::shared_ptr<ClaimStore>>{store}, file_, 0,
                    std::move(listener));
    if (clock.one_in(2)) sidecar->idle_tick_ms = 2 * story_ms_max;
  }
  // The headers of a run at that step.
  Buffer slip_fields(const std::string& run_id) const {
    Buffer fields;
    proto::RoutingSlip::start_of(file_->pipelines.front().steps, run_id).value().to_headers(fields);
    config::put_plan_header(fields, file_->pipelines.front());
    return fields;
  }
  // Plays until nothing waits in the sidecar or by `what_waits`, or until a fault.
  void play_until_rest(const std::function<std::string()>& what_waits) {
    const auto what = [&] { return what_waits().empty() ? sidecar->what_waits() : what_waits(); };
    for (uint64_t events = 0; clock.fault.empty() && !(clock.has_only_timers() && what().empty());) {
      if (++events > events_max || clock.now_ms > Clock::start_ms + story_ms_max || !clock.advance())
        clock.expect(false, "the story does not end: " + what());
      sidecar->check_sessions();
    }
  }

  std::string broker_keys;  // for start(); they begin with a comma
  Broker broker{clock};
  const std::shared_ptr<Store> store = std::make_shared<Store>(clock);
  std::optional<Sidecar> sidecar;

 private:
  static constexpr uint64_t story_ms_max = 120'000, events_max = 100'000;

  std::shared_ptr<const config::Config> file_;
};

}  // namespace bellhop::test::model

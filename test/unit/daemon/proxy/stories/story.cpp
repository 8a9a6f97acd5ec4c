#include "test/unit/daemon/proxy/stories/story.h"

#include <variant>

#include "config/plan_header.h"
#include "daemon/base/epoch.h"
#include "test/unit/daemon/proxy/stories/job_checks.h"
#include "test/unit/daemon/proxy/stories/neighbour.h"
#include "test/unit/daemon/proxy/stories/third_range.h"

namespace bellhop::test::model {

class Story {
 public:
  explicit Story(uint64_t seed);
  ~Story() {
    neighbour_.reset();
    sidecars_.clear();
    simulated_epoch_ms = nullptr;
    forget_broker_size_limit();
  }
  // Empty: all is well.
  std::string play();
  Clock& clock() { return clock_; }

  std::set<std::string_view> trait_names;

  // --- disagreements: they write the first sidecar's file ---
  void lacks_pipeline() { hold_with("{ q: { steps: [other] } }"); }
  void lacks_pipeline_for_many_connections() {
    lacks_pipeline();
    may_reload_ = false;
    setting_.reconnects_while_held = true;
    for (uint64_t round = 1; round <= 25; ++round)
      incident(round * 300, "worker 1 connects again", [this] { workers_.front().leave(true); });
  }
  void has_other_queue() { hold_with(edited(&File::queue, has(existing) ? "" : "elsewhere")); }
  void has_advance_publish() {
    hold_with(edited(&File::advance, "publish"));
    setting_.holds_acked_runs = true;
    if (has(by_reply))
      work_.awaits_reply_in_vain = Work::AwaitsReplyInVain::without_ticket;  // after a reload
  }
  void has_ack_or_reply_swapped() {
    File other = setting_.file;
    other.advance = has(by_ack) ? "reply" : "ack";
    other.payload.clear();
    first_file_ = other.yaml();
    setting_.takes_acks_for_replies = has(by_reply);
    if (has(by_ack)) work_.awaits_reply_in_vain = Work::AwaitsReplyInVain::with_ticket;
  }
  void has_fitting_pipeline() {
    File other = setting_.file;
    other.before.clear();
    other.other_pipeline = ", q: { advance: publish, steps: [zero, one, two] }";
    first_file_ = other.yaml();
  }
  void has_longer_retry() {
    setting_.other_retry = "[2s, 2s, 2s]";
    first_file_ = edited(&File::retry, setting_.other_retry);
  }

  // --- backlogs ---
  void has_pages_with_own_ids() {
    setting_.facts |= split;
    work_.is_split = true;
  }
  void has_pages_with_one_id() {
    has_pages_with_own_ids();
    setting_.shared_id = "book";
  }
  void has_no_slips() {
    setting_.facts |= slipless;
    setting_.file.undo = "true";
    broker_.queue = work_.queue = "p.one.undo";
  }

  // --- incidents ---
  void fills_next_queue() { fill({"p.two"}, 4000); }
  void fills_next_queue_for_long() { fill({"p.two"}, 45'000); }
  void unbinds_next_queue() {
    work_.is_prompt = false;
    broker_.unbound.insert("two");
    incident(200 + clock_.below(4000), "the next queue is bound again",
             [this] { broker_.unbound.erase("two"); });
  }
  void fills_callers_queue() { fill({"caller"}, 4000); }
  void fills_other_queues() {
    setting_.facts |= loses_copies;
    fill({"wait", ".dlq", ".parked", ".undo"}, 4000);
  }
  void fills_own_queue() {
    setting_.facts |= loses_copies;
    fill({work_.queue}, 4000);
  }
  void deletes_other_queues() {
    setting_.facts |= loses_copies;
    work_.is_prompt = false;
    incident(clock_.below(2000), "the wait queues and the .dlq are deleted",
             [this] { broker_.deleted = {"wait", ".dlq"}; });
  }
  void loses_payload() {
    incident(some_time_ms(), "the payload of job 1 is deleted", [this] { store_->lose("job 1"); });
  }
  void slows_broker() {
    broker_.latency_ms_max = 120;
    work_.is_prompt = false;
  }
  void kills_sidecar() {
    lose_connections();
    incident(some_time_ms(), "sidecar 1 is killed", [this] { sidecars_.front().kill(); });
  }
  void stops_sidecar() {
    setting_.facts |= loses_copies;
    has_neighbour_ = true;
    work_.is_prompt = false;
    incident(some_time_ms(), "sidecar 1 gets SIGTERM", [this] { sidecars_.front().sigterm(); });
  }
  void stops_beside_polling_worker() {
    stops_sidecar();
    has_polling_worker_ = true;
    work_.long_job_ms = 8000;
  }
  void refuses_uploads() { fail_store(Store::Health::refuses, 4000); }
  void loses_store() {
    fail_store(Store::Health::away, 90'000);
    setting_.has_lost_store = true;
  }
  void stops_without_store() {
    stops_sidecar();
    loses_store();
  }
  void stops_with_slow_store() {
    stops_sidecar();
    store_->latency_ms_max = 25'000;
  }
  void reloads_same_file() {
    incident(some_time_ms(), "the last sidecar reloads", [this] {
      if (sidecars_.size() > 1 || !has(disagrees)) sidecars_.back().reload(load(setting_.file.yaml()));
    });
  }

  // --- incidents: the broker goes ---
  void cuts_connections() { cut_connections(some_time_ms()); }
  void restarts_broker() {
    const uint64_t for_ms = clock_.below(15'000);
    restart_broker(some_time_ms(), for_ms);
  }
  void silences_broker() {
    heartbeat_s_ = 2;
    lose_broker(some_time_ms(), "the broker falls silent", [this] { broker_.vanish(clock_.below(10'000)); });
  }
  void loses_broker_behind_upload() {
    const uint64_t at_ms = publish_burst();
    broker_.latency_ms_max = std::max<uint64_t>(broker_.latency_ms_max, 20);
    clock_.one_in(2) ? cut_connections(at_ms) : restart_broker(at_ms, clock_.below(500));
    plan_.has_prompt_late_publishes = true;
  }
  void changes_password() {
    const uint64_t at_ms = publish_burst();
    incident(clock_.below(at_ms), "the password changes", [this] { broker_.password += "!"; });
    restart_broker(at_ms, clock_.below(500));
    plan_.lacks_second_connection = true;
  }
  void loses_late_connections() {
    const uint64_t at_ms = publish_burst();
    restart_broker(at_ms, 0);
    cut_bellhops_connections(at_ms, 1200);
  }

  // --- incidents: limits ---
  void cuts_second_connections() { cut_bellhops_connections(0, 300); }
  void limits_connections() {
    work_.has_no_spare_connection = plan_.lacks_second_connection = true;
    plan_.has_no_spare_connection = true;
  }
  void limits_channels() {
    fail_store(Store::Health::refuses, 4000);
    plan_.has_no_spare_channel = plan_.lacks_second_connection = true;
  }
  void limits_size() {
    fail_store(Store::Health::refuses, 4000);
    plan_.never_confirms = plan_.has_oversized_events = true;
    broker_.body_bytes_max = NeighbourRecord::oversized_bytes - 1000;
    broker_.size_trials_to_cut = clock_.below(3);
  }

  // --- incidents: back-pressure ---
  void raises_alarm() {
    has_neighbour_ = setting_.has_alarm = true;
    plan_.has_bulky_events = clock_.one_in(2);
    work_.is_prompt = false;
    setting_.facts |= loses_copies;
    incident(some_time_ms(), "the broker has an alarm",
             [this] { broker_.raise_alarm(clock_.below(15'000)); });
  }
  void loses_broker_during_alarm() {
    raises_alarm();
    clock_.one_in(2) ? cut_connections(clock_.below(4000)) : restart_broker(clock_.below(4000), 500);
  }
  void narrows_sockets() {
    has_neighbour_ = true;
    work_.is_prompt = false;
    broker_.socket_bytes = 4096;
    broker_.read_bytes_max = 100 + clock_.below(400);
  }
  void pauses_neighbour() {
    has_neighbour_ = plan_.has_bulky_news = true;
    plan_.pause_ms = {some_time_ms(), clock_.below(10'000)};
  }
  void exhausts_memory() {
    has_neighbour_ = plan_.has_bulky_events = true;
    inflight_ = "64KiB";
    plan_.has_little_memory = true;
    store_->latency_ms_max = std::max<uint64_t>(store_->latency_ms_max, 3000);
    work_.is_prompt = false;
  }

 private:
  static constexpr uint64_t story_ms_max = 600'000, events_max = 100'000;

  bool has(unsigned facts) const { return setting_.has(facts); }
  std::string any_of(std::initializer_list<const char*> values) {
    return std::data(values)[clock_.below(values.size())];
  }
  std::string edited(std::string File::* key, const std::string& value) const {
    File other = setting_.file;
    other.*key = value;
    return other.yaml();
  }
  void hold_with(std::string yaml) {
    first_file_ = std::move(yaml);
    setting_.holds_runs = true;
  }
  uint64_t some_time_ms() { return clock_.below(clock_.one_in(4) ? 4000 : 250); }
  void incident(uint64_t after_ms, const std::string& what, const Clock::Event& event) {
    clock_.after(after_ms, [this, what, event] {
      clock_.note(what);
      event();
    });
  }
  void fill(const std::set<std::string>& queues, uint64_t ms_max) {
    work_.is_prompt = false;
    broker_.full.insert(queues.begin(), queues.end());
    incident(ms_max / 20 + clock_.below(ms_max), "full queues have room again",
             [this] { broker_.full.clear(); });
  }
  void fail_store(Store::Health health, uint64_t ms_max) {
    has_neighbour_ = true;
    if (has(changes) && clock_.one_in(2)) {
      setting_.stores_results = true;
    }
    if (setting_.stores_results || has(stored_jobs)) {
      setting_.facts |= loses_copies;
      work_.is_prompt = false;
    }
    const uint64_t from_ms = some_time_ms();
    incident(from_ms, "the store fails", [this, health] { store_->health = health; });
    incident(from_ms + clock_.below(ms_max), "the store is back",
             [this] { store_->health = Store::Health::well; });
  }
  void lose_connections() {
    setting_.facts |= loses_copies;
    has_neighbour_ = true;
    work_.is_prompt = false;
  }
  void lose_broker(uint64_t at_ms, const std::string& how, const Clock::Event& lose) {
    lose_connections();
    incident(at_ms, how, lose);
  }
  void cut_connections(uint64_t at_ms) {
    lose_broker(at_ms, "sidecar 1 loses its broker", [this] {
      broker_.cut([this](const Broker::Peer& peer) { return peer.sidecar == &sidecars_.front(); });
    });
  }
  void restart_broker(uint64_t at_ms, uint64_t away_ms) {
    lose_broker(at_ms, "the broker restarts", [this, away_ms] { broker_.restart(away_ms); });
  }
  // Twice, since a third loss drops a late publish.
  void cut_bellhops_connections(uint64_t from_ms, uint64_t within_ms) {
    work_.is_prompt = false;
    for (int count = 0; count < 2; ++count) {
      incident(from_ms + clock_.below(within_ms), "bellhop's own connections are cut",
               [this] { broker_.cut(&Broker::Peer::is_bellhops); });
    }
  }
  // Returns a time at which its first upload may still be under way, or has just ended.
  uint64_t publish_burst() {
    plan_.never_confirms = true;
    plan_.burst_at_ms = 200;
    store_->latency_ms_max = std::max<uint64_t>(store_->latency_ms_max, 1000);
    return 200 + clock_.below(500);
  }

  std::shared_ptr<const config::Config> load(std::string pipelines) const;
  void choose_keys();
  void choose_traits();
  template <typename Action>
  std::optional<Action> choose(const std::function<bool(const Action&)>& is_wanted = {});
  void start();
  void start_run(const std::string& job, const config::Pipeline& pipeline);
  std::string what_waits();
  void connect_checks();

  Clock clock_;
  Broker broker_{clock_};
  const std::shared_ptr<Store> store_ = std::make_shared<Store>(clock_);
  Work work_;
  std::list<Sidecar> sidecars_;
  std::list<Worker> workers_;
  std::optional<Neighbour> neighbour_;
  std::optional<SecondRange> second_;
  std::optional<Service::Plan> service_plan_;
  std::optional<Service> service_;
  Setting setting_;
  JobChecks checks_{clock_, broker_, *store_, work_, setting_};
  NeighbourPlan plan_;
  std::string first_file_, inflight_ = "64MiB";
  unsigned heartbeat_s_ = 0;
  bool may_reload_ = true, has_neighbour_ = false, has_polling_worker_ = false;
};

struct Stop {
  void (Worker::*act)();
};
struct Disagreement {
  void (Story::*act)();
};
struct Incident {
  void (Story::*act)();
};
struct Backlog {
  void (Story::*act)();
};
struct Trait {
  std::string_view name;
  std::variant<Habit, Stop, Disagreement, Incident, Backlog> action;
  unsigned needs = 0, shuns = 0;  // all of these facts, and none of those
};

// Any line can be left out, as long as each `advance` has a habit that succeeds.
// clang-format off
const std::vector<Trait> traits{
  {"acks", Habit{Habit::succeeds, &Worker::acks}, by_ack},
  {"acks with multiple", Habit{Habit::succeeds, &Worker::acks_multiple}, by_ack},
  {"queues a next page", Habit{Habit::succeeds, &Worker::queues_next_page}, by_ack, withheld | celery | disagrees | slipless},
  {"calls a service, and acks", Habit{Habit::succeeds, &Worker::calls_and_acks}, by_ack},
  {"replies and acks", Habit{Habit::succeeds, &Worker::replies_and_acks}, by_reply},
  {"replies on another channel", Habit{Habit::succeeds, &Worker::replies_on_another_channel}, by_reply},
  {"acks before it replies", Habit{Habit::succeeds, &Worker::acks_and_replies}, by_reply, celery | delays},
  {"acks first, with own_retries", Habit{Habit::succeeds, &Worker::acks_and_replies}, by_reply | delays},
  {"acks first, with task and id", Habit{Habit::succeeds, &Worker::acks_and_replies}, by_reply | celery},
  {"hops with bellhop-ack", Habit{Habit::succeeds, &Worker::hops}, by_hop},
  {"calls a service, and hops", Habit{Habit::succeeds, &Worker::calls_and_hops}, by_hop},
  {"hops, and acks at the confirm", Habit{Habit::succeeds, &Worker::hops_and_acks_when_confirmed}, by_hop | changes},
  {"hops and acks at once", Habit{Habit::succeeds, &Worker::hops_and_acks}, by_hop | changes},
  {"hops on another channel", Habit{Habit::succeeds, &Worker::hops_on_another_channel}, by_hop | changes},
  {"hops on another connection", Habit{Habit::succeeds, &Worker::hops_on_another_connection}, by_hop | changes},
  {"names its tag on another channel", Habit{Habit::succeeds, &Worker::hops_with_tag_on_another_channel}, by_hop},
  {"names its tag on another connection", Habit{Habit::succeeds, &Worker::hops_with_tag_on_another_connection}, by_hop | changes},
  {"adds an offset to bellhop-ack", Habit{Habit::succeeds, &Worker::hops_with_offset}, by_hop},
  {"first hops for a lost delivery", Habit{Habit::succeeds, &Worker::hops_for_a_lost_delivery}, by_hop},
  {"its ack overtakes another channel", Habit{Habit::succeeds, &Worker::acks_ahead_of_another_channel}, by_hop | changes, loses_copies},
  {"its ack overtakes another connection", Habit{Habit::succeeds, &Worker::acks_ahead_of_another_connection}, by_hop | changes, loses_copies},
  {"hops, and acks in a transaction", Habit{Habit::succeeds, &Worker::hops_and_commits}, by_hop | changes},
  {"sends a notice on a closing channel", Habit{Habit::succeeds, &Worker::hops_and_loses_a_notice}, by_hop | changes},
  {"gives its hop a new run id", Habit{Habit::succeeds, &Worker::hops_with_new_run_id}, by_hop, split},
  {"a stale handler hops too", Habit{Habit::succeeds, &Worker::hops_twice}, split},
  {"hops with another login", Habit{Habit::succeeds, &Worker::hops_with_another_login}, second_range | by_hop | changes, stranger},
  {"hops as mandatory", Habit{Habit::succeeds, &Worker::hops_as_mandatory}, second_range | by_hop},
  {"rolls back, hops, and acks in a transaction", Habit{Habit::succeeds, &Worker::hops_and_rolls_back}, second_range | by_hop | changes},
  {"acks, and another login forges a resend", Habit{Habit::succeeds, &Worker::acks_beside_forged_resend}, second_range | stranger | by_ack | delays},
  {"hops, and another login forges a hop", Habit{Habit::succeeds, &Worker::hops_beside_forged_hop}, second_range | stranger | by_hop | changes, split},
  {"acks in batches", Habit{Habit::succeeds, &Worker::acks_in_batches}, second_range | third_range | by_ack, disagrees},
  {"replies, and acks in batches", Habit{Habit::succeeds, &Worker::replies_and_acks_in_batches}, second_range | third_range | by_reply, disagrees},

  {"resends and acks", Habit{Habit::resends, &Worker::resends}, 0, by_hop | disagrees},
  {"resends on another connection", Habit{Habit::resends, &Worker::resends_on_another_connection}, celery, by_hop | disagrees},
  {"resends with a delay and rejects", Habit{Habit::resends, &Worker::resends_with_delay}, delays, by_hop | disagrees},
  {"resends with another login", Habit{Habit::resends, &Worker::resends_with_another_login}, delays, by_hop | disagrees | stranger},
  {"recovers", Habit{Habit::resends, &Worker::recovers}, second_range, disagrees | several_channels},
  {"reopens its channel after an error", Habit{Habit::resends, &Worker::provokes_an_error}, 0, several_channels},
  {"rejects into its delay loop", Habit{Habit::resends, &Worker::rejects}, loops, disagrees},
  {"nacks", Habit{Habit::fails, &Worker::nacks}},
  {"nacks with multiple", Habit{Habit::fails, &Worker::nacks_multiple}, second_range},
  {"rejects with requeue", Habit{Habit::fails, &Worker::requeues}},
  {"publishes to bellhop.retry", Habit{Habit::fails, &Worker::asks_for_retry}, retried, disagrees},
  {"copies to fails_to and acks", Habit{Habit::fails, &Worker::copies_failure}, copies_failures, disagrees},
  {"its ack overtakes a copy to fails_to", Habit{Habit::fails, &Worker::acks_ahead_of_failure_copy}, copies_failures, disagrees},
  {"dies", Habit{Habit::fails, &Worker::dies}},
  {"closes its channel", Habit{Habit::fails, &Worker::closes_channel}},
  {"hangs", Habit{Habit::fails, &Worker::hangs}, timed, disagrees},
  {"acks and never replies", Habit{Habit::fails, &Worker::acks_without_reply}, by_reply, disagrees},
  {"replies with an error", Habit{Habit::fails, &Worker::replies_with_error}, by_reply, disagrees},
  {"dies in its reply", Habit{Habit::fails, &Worker::dies_in_its_reply}, by_reply, disagrees},
  {"changes a payload that it may not", Habit{Habit::fails, &Worker::hops_with_changed_payload}, by_hop, changes | several_channels},
  {"nacks and exits", Habit{Habit::fails, &Worker::nacks_and_exits}, 0, several_channels},
  {"rejects for good", Habit{Habit::gives_up, &Worker::rejects}, 0, loops},
  {"publishes to bellhop.fail", Habit{Habit::gives_up, &Worker::asks_to_fail}, retried, disagrees},
  {"acks without a hop", Habit{Habit::ends_run, &Worker::acks}, by_hop},

  {"stop: rejects, cancel, close", Stop{&Worker::stops_with_rejects_first}, 0, by_get | several_channels},
  {"stop: cancel, nacks, close", Stop{&Worker::stops_with_nacks_last}, 0, by_get | several_channels},
  {"stop: cancel, rejects, close", Stop{&Worker::stops_with_rejects_last}, 0, by_get | several_channels},

  {"file lacks the pipeline", Disagreement{&Story::lacks_pipeline}, 0, by_hop},
  {"file lacks it for 25 connections", Disagreement{&Story::lacks_pipeline_for_many_connections}, 0, by_hop | ends},
  {"file has another queue", Disagreement{&Story::has_other_queue}, 0, by_hop},
  {"file has advance: publish", Disagreement{&Story::has_advance_publish}, 0, by_hop},
  {"file swaps ack and reply", Disagreement{&Story::has_ack_or_reply_swapped}, 0, by_hop},
  {"file has another pipeline that fits", Disagreement{&Story::has_fitting_pipeline}, existing, by_hop},
  {"file has a longer retry", Disagreement{&Story::has_longer_retry}, retried},

  {"pages of one run", Backlog{&Story::has_pages_with_own_ids}, by_hop | changes, disagrees},
  {"pages with one message id", Backlog{&Story::has_pages_with_one_id}, by_hop | changes, disagrees},
  {"no slips on an undo queue", Backlog{&Story::has_no_slips}, by_ack, existing | disagrees | copies_failures},

  {"the next queue is full", Incident{&Story::fills_next_queue}},
  {"the next queue outlasts hold_max", Incident{&Story::fills_next_queue_for_long}, 0, by_hop},
  {"the next queue is not bound", Incident{&Story::unbinds_next_queue}, second_range},
  {"the caller's queue is full", Incident{&Story::fills_callers_queue}, second_range | answers},
  {"the step's own queue is full", Incident{&Story::fills_own_queue}, second_range, by_ack},
  {"the queues for failures are deleted", Incident{&Story::deletes_other_queues}, second_range | retried},
  {"a job's payload is deleted", Incident{&Story::loses_payload}, second_range | stored_jobs},
  {"the queues for failures are full", Incident{&Story::fills_other_queues}},
  {"the broker is slow", Incident{&Story::slows_broker}},
  {"a sidecar is killed", Incident{&Story::kills_sidecar}},
  {"a sidecar gets SIGTERM", Incident{&Story::stops_sidecar}},
  {"the store refuses", Incident{&Story::refuses_uploads}},
  {"the store stays away", Incident{&Story::loses_store}},
  {"SIGTERM without the store", Incident{&Story::stops_without_store}},
  {"SIGTERM with a slow store", Incident{&Story::stops_with_slow_store}},
  {"a sidecar reloads", Incident{&Story::reloads_same_file}},
  {"SIGTERM while a worker polls", Incident{&Story::stops_beside_polling_worker}, 0, disagrees | by_get},
  {"connections are cut", Incident{&Story::cuts_connections}},
  {"the broker restarts", Incident{&Story::restarts_broker}},
  {"the broker falls silent", Incident{&Story::silences_broker}},
  {"the broker goes behind an upload", Incident{&Story::loses_broker_behind_upload}},
  {"the password changes", Incident{&Story::changes_password}, 0, own_login},
  {"late connections are cut", Incident{&Story::loses_late_connections}},
  {"second connections are cut", Incident{&Story::cuts_second_connections}},
  {"no connection to spare", Incident{&Story::limits_connections}, 0, own_login},
  {"no channel to spare", Incident{&Story::limits_channels}, 0, own_login},
  {"a body exceeds max_message_size", Incident{&Story::limits_size}},
  {"the broker has an alarm", Incident{&Story::raises_alarm}},
  {"the broker goes during an alarm", Incident{&Story::loses_broker_during_alarm}},
  {"sockets are narrow", Incident{&Story::narrows_sockets}},
  {"the neighbour stops reading", Incident{&Story::pauses_neighbour}},
  {"memory runs out", Incident{&Story::exhausts_memory}},
};
// clang-format on

Story::Story(uint64_t seed) : clock_(seed) {
  simulated_epoch_ms = &clock_.now_ms;
  choose_keys();
  if (seed >= second_range_first_seed) {
    setting_.facts |= second_range;
    if (seed >= third_range_first_seed) setting_.facts |= third_range;
    second_.emplace(clock_, broker_, *store_, setting_, trait_names);
  }
  choose_traits();
}

std::shared_ptr<const config::Config> Story::load(std::string pipelines) const {
  // "job 1" has 5 bytes, and "job 1 done" has 10.
  const std::string threshold = setting_.stores_resends ? "5" : setting_.stores_results ? "8" : "30";
  std::string routes = plan_.has_bulky_events
                           ? "{ name: bulk, match: { exchange: bulk }, claim_check: { enabled: false } }, "
                           : "";
  std::string stores = "bucket: { type: memory }";
  if (second_) {
    routes += Publisher::routes;
    pipelines.insert(pipelines.size() - 1, ", " + Publisher::pipelines(!setting_.file.track.empty()));
    // Nothing opens these directories: the story's stores stand in for them.
    stores =
        "bucket: { type: filesystem, path: /bucket, retention: 1h }, vault: { type: filesystem, path: /vault "
        "}";
  }
  config::Loaded loaded = config::load_text(
      std::string("broker: { url: 'amqp://") + (has(own_login) ? "user:secret@" : "") +
          "localhost', heartbeat: " + std::to_string(heartbeat_s_) + "s }\nconsume: { hold_max: 30s" +
          (setting_.rejects_unreadable ? ", undeliverable: reject" : "") + " }\n" +
          "limits: { inflight_bytes: " + inflight_ + " }\nstores: { " + stores + " }\n" +
          "claim_check: { store: bucket, threshold: " + threshold +
          (setting_.has_failed_store ? ", failed_store: vault" : "") +
          (setting_.falls_back ? ", inline_fallback: 16KiB" : "") + " }\n" +
          (routes.empty() ? "" : "routes: [" + routes + "]\n") +
          (setting_.file.track.empty() ? "" : "traces: { endpoint: 'http://127.0.0.1:1' }\n") +
          "pipelines: " + pipelines,
      "test");
  CAPTURE(loaded.errors);
  REQUIRE(loaded.errors.empty());
  return std::make_shared<const config::Config>(std::move(loaded.config));
}

void Story::choose_keys() {
  setting_.file.advance = any_of({"ack", "reply", "publish"});
  if (setting_.file.advance == "ack") setting_.file.payload = any_of({"", "", "none"});
  if (setting_.file.advance == "publish") setting_.file.payload = any_of({"", "", "read", "none"});
  setting_.file.retry = any_of({"", "[1s]", "[1s, 3s]"});
  setting_.file.timeout = any_of({"", "", "20s"});
  setting_.file.queue = any_of({"", "legacy"});
  setting_.file.own_retries =
      any_of({"", "", "{ exchanges: [delays] }", setting_.file.queue.empty() ? "" : "dead_letter"});
  setting_.file.result = any_of({"", "", "reply"});
  setting_.file.before = any_of({"zero, ", "{ name: zero, undo: true }, "});
  setting_.file.after = any_of({", two", ", two", ", two", ""});
  if (setting_.file.advance == "ack" && setting_.file.payload.empty())
    setting_.file.fails_to = any_of({"", "[{ exchange: errors }]"});
  const std::map<Fact, bool> facts{{copies_failures, !setting_.file.fails_to.empty()},
                                   {by_ack, setting_.file.advance == "ack"},
                                   {by_reply, setting_.file.advance == "reply"},
                                   {by_hop, setting_.file.advance == "publish"},
                                   {changes, setting_.file.advance != "ack" && setting_.file.payload.empty()},
                                   {withheld, setting_.file.payload == "none"},
                                   {retried, !setting_.file.retry.empty()},
                                   {timed, !setting_.file.timeout.empty()},
                                   {celery, clock_.one_in(4)},
                                   {own_login, clock_.one_in(3)},
                                   {delays, setting_.file.own_retries.starts_with("{")},
                                   {loops, setting_.file.own_retries == "dead_letter"},
                                   {existing, !setting_.file.queue.empty()},
                                   {answers, setting_.file.after.empty() && !setting_.file.result.empty()},
                                   {ends, setting_.file.after.empty() && setting_.file.result.empty()}};
  for (const auto& [fact, holds] : facts) setting_.facts |= holds ? unsigned{fact} : 0U;

  broker_.version = std::array<std::pair<int, int>, 3>{{{3, 10}, {4, 0}, {4, 3}}}.at(clock_.below(3));
  broker_.is_quorum = !has(existing) || clock_.one_in(2);
  broker_.queue = work_.queue = has(existing) ? setting_.file.queue : "p.one";
  if (!has(existing)) broker_.rejects = Broker::Rejects::dead_lettered;
  if (has(loops)) broker_.rejects = Broker::Rejects::delayed;
  work_.changes_payload = has(changes);
  work_.may_lack_payload = has(withheld);
  work_.has_own_login = has(own_login);
}

// One of the table's lines of this kind that fit the story.
template <typename Action>
std::optional<Action> Story::choose(const std::function<bool(const Action&)>& is_wanted) {
  std::vector<const Trait*> fitting;
  for (const Trait& trait : traits) {
    const Action* const action = std::get_if<Action>(&trait.action);
    if (action != nullptr && (setting_.facts & trait.needs) == trait.needs && !has(trait.shuns) &&
        (!is_wanted || is_wanted(*action)))
      fitting.push_back(&trait);
  }
  if (fitting.empty()) return {};
  // Its own traits are few, and would hardly occur otherwise.
  const auto is_of_first_range = [](const Trait* each) { return (each->needs & second_range) == 0; };
  if (second_ && clock_.one_in(std::is_same_v<Action, Habit> ? 4 : 10) &&
      !std::ranges::all_of(fitting, is_of_first_range))
    std::erase_if(fitting, is_of_first_range);
  const Trait& chosen = *fitting[clock_.below(fitting.size())];
  trait_names.insert(chosen.name);
  Action action = std::get<Action>(chosen.action);
  if constexpr (std::is_same_v<Action, Habit>) action.name = chosen.name;
  return action;
}

void Story::choose_traits() {
  if (const auto disagreement = clock_.one_in(3) ? choose<Disagreement>() : std::nullopt) {
    (this->*disagreement->act)();
    setting_.facts |= disagrees;
    work_.is_prompt = false;
  }
  if (const auto backlog = clock_.one_in(4) ? choose<Backlog>() : std::nullopt) (this->*backlog->act)();
  if (second_) second_->choose_jobs(work_);
  if (has(third_range)) choose_third_range_traits(clock_, *second_, broker_, setting_, work_);
  // Only then does the broker nack several of bellhop's own hops at once.
  if (broker_.joins_nacks && !has(by_hop) && second_->has_trait("the next queue is full", 4))
    fills_next_queue();
  if (has(by_hop) && clock_.one_in(4)) second_&& clock_.one_in(2) ? unbinds_next_queue() : fills_next_queue();
  const uint64_t incidents = clock_.below(3);
  for (uint64_t count = 0; count < incidents; ++count) {
    if (const auto chosen = choose<Incident>()) (this->*chosen->act)();
  }
  if (incidents > 1) plan_.has_prompt_late_publishes = false;
  if (const auto stop = clock_.one_in(4) ? choose<Stop>() : std::nullopt) {
    work_.stop = stop->act;
    work_.stops_left = 6;
  }
  const Habit success =
      choose<Habit>([](const Habit& each) { return each.effect == Habit::succeeds; }).value();
  work_.is_transactional =
      success.act == &Worker::hops_and_commits || success.act == &Worker::hops_and_rolls_back;
  if (work_.is_transactional) work_.stops_left = 0;
  uint64_t mishaps_left =
      work_.is_transactional || has(slipless) || !setting_.shared_id.empty() ? 0 : clock_.below(5);
  for (uint64_t number = has(split) ? 20 : 1 + clock_.below(5); number > 0; --number) {
    std::deque<Habit>& script = work_.jobs["job " + std::to_string(number)].script;
    for (; mishaps_left > 0 && clock_.one_in(2); --mishaps_left) {
      if (const auto mishap = choose<Habit>([](const Habit& each) { return each.effect != Habit::succeeds; }))
        script.push_back(*mishap);
    }
    // Only `retry` ends a run that fails every time. It does not count the end of a channel against a get.
    const bool is_poison = !script.empty() && script.back().effect == Habit::fails && has(retried) &&
                           !has(disagrees | by_get) && clock_.one_in(3);
    if (!is_poison) script.push_back(success);
  }
  const auto has_trait = [this](std::string_view text) {
    return std::ranges::any_of(trait_names, [text](auto name) { return name.find(text) != name.npos; });
  };
  work_.needs_second_connection = has_trait("another connection") || has_trait("overtakes a copy");
  work_.needs_second_login = has_trait("another login");
  work_.may_limit_second_login = has_trait("resends with another login");
  work_.calls_service = has_trait("calls a service");
  setting_.has_stale_handlers = has_trait("a stale handler");
  if (second_) second_->choose_clients(work_, plan_, has_neighbour_);
  if (has(third_range))
    service_plan_ = choose_service(clock_, *second_, setting_, work_.is_prompt && !has_neighbour_);
}

void Story::start() {
  const auto file = load(setting_.file.yaml());
  clock_.note(
      "RabbitMQ " + std::to_string(broker_.version.first) + "." + std::to_string(broker_.version.second) +
      (broker_.is_quorum ? ", quorum queue" : ", classic queue") + (has(celery) ? ", task and id" : "") +
      (has(own_login) ? ", bellhop's own login" : "") + ", pipelines: " + setting_.file.yaml());
  if (has(disagrees)) clock_.note("but sidecar 1 has " + first_file_);
  std::vector<std::shared_ptr<ClaimStore>> stores{store_};
  if (second_) stores.push_back(second_->failed_store);
  const MessageListener listener = second_ ? second_->listener() : nullptr;
  sidecars_.emplace_back(clock_, broker_, stores, has(disagrees) ? load(first_file_) : file, 0, listener);
  if (clock_.one_in(2)) sidecars_.emplace_back(clock_, broker_, stores, file, 1, listener);
  for (Sidecar& sidecar : sidecars_) {
    if (clock_.one_in(2)) sidecar.idle_tick_ms = 2 * story_ms_max;
    workers_.emplace_back(clock_, sidecar, work_, "worker" + std::to_string(workers_.size() + 1));
  }
  if (has_neighbour_) neighbour_.emplace(clock_, *store_, sidecars_.front(), plan_);
  if (has_polling_worker_ || (may_reload_ && !setting_.holds_runs && clock_.one_in(4)))
    workers_.emplace_back(clock_, sidecars_.front(), work_, "worker1a", has_polling_worker_);
  if (has(disagrees) && may_reload_ && !clock_.one_in(3)) {
    setting_.reloads_in_time = clock_.one_in(2);
    incident(clock_.below(10'000) + (setting_.reloads_in_time ? 0 : 25'000), "sidecar 1 gets the right file",
             [this, file] { sidecars_.front().reload(file); });
  }
  if (second_) second_->start(sidecars_.front());
  if (service_plan_) service_.emplace(clock_, *store_, sidecars_.front(), *service_plan_);
  connect_checks();
  for (const auto& each : work_.jobs) {
    clock_.after(clock_.one_in(4) ? some_time_ms() : 0,
                 [this, job = each.first, file] { start_run(job, file->pipelines.front()); });
  }
}

void Story::start_run(const std::string& job, const config::Pipeline& pipeline) {
  Buffer fields;
  proto::RoutingSlip slip =
      proto::RoutingSlip::start_of(pipeline.steps, has(split) ? "book" : "run of " + job).value();
  slip.advance();
  slip.to_headers(fields);
  config::put_plan_header(fields, pipeline);
  if (has(celery)) proto::put_field(fields, "task", "work");
  if (has(celery)) proto::put_field(fields, "id", job);
  if (has(slipless)) fields.clear();
  const std::string id = !setting_.shared_id.empty()       ? setting_.shared_id
                         : !has(split) && clock_.one_in(3) ? ""
                                                           : job;
  const std::string body = has(stored_jobs) ? second_->store_job(job, fields) : job;
  const Buffer frame = header_frame(1, body.size(), id, fields);
  HeaderRewrite header(proto::decode_content_header(proto::whole_frame(frame).payload).value());
  header.set(proto::correlation_id, setting_.shared_id.empty() ? job : "job");
  // The shorter one may run out while the first retry waits.
  if (has(expires)) header.set(proto::expiration, clock_.one_in(3) ? "2500" : "1040");
  if (pipeline.answers) header.set(proto::reply_to, "caller");
  broker_.enqueue({"p", "one", header.payload().value(), body});
}

std::string Story::what_waits() {
  std::string what = broker_.what_waits();
  for (const Worker& worker : workers_) what = what.empty() ? worker.what_waits() : what;
  for (Sidecar& sidecar : sidecars_) what = what.empty() ? sidecar.what_waits() : what;
  if (what.empty() && neighbour_) what = neighbour_->what_waits();
  if (what.empty() && second_) what = second_->what_waits();
  if (what.empty() && service_) what = service_->what_waits();
  return what;
}

std::string Story::play() {
  start();
  for (uint64_t events = 0; clock_.fault.empty() && !(clock_.has_only_timers() && what_waits().empty());) {
    if (++events > events_max || clock_.now_ms > Clock::start_ms + story_ms_max || !clock_.advance())
      return "the story does not end: " + what_waits();
    for (Sidecar& sidecar : sidecars_) sidecar.check_sessions();
  }
  if (!clock_.fault.empty()) return clock_.fault;
  for (auto& [queue, message] : broker_.kept) message.body = store_->payload_of(message.body);
  if (neighbour_) neighbour_->judge();
  if (second_ && second_->publisher) second_->publisher->judge();
  if (second_ && second_->reader) second_->reader->judge();
  if (service_) service_->judge();
  checks_.judge();
  return clock_.fault;
}

// The checks hear what the broker and the store do.
void Story::connect_checks() {
  const auto reader = [this] { return second_ && second_->reader ? &*second_->reader : nullptr; };
  checks_.first_sidecar = &sidecars_.front();
  broker_.on_taken_back = [this, reader](const Message& message, const Broker::Peer& peer, bool is_forced) {
    if (message.is_mail && service_) return service_->on_taken_back(message, peer);
    message.is_mail ? reader()->on_taken_back(message, peer)
                    : checks_.on_taken_back(message, peer, is_forced);
  };
  broker_.on_settled = [this, reader](const Message& message, const Broker::Peer& peer, Broker::Settled how) {
    if (message.is_mail && service_) return service_->on_settled(message, peer, how);
    message.is_mail ? reader()->on_settled(message, peer, how) : checks_.on_settled(message, peer, how);
  };
  broker_.on_routed = [this, reader](const Message& message, const std::string& to) {
    if (reader() != nullptr) reader()->on_routed(message, to);
    if (service_) service_->on_routed(message, to);
    checks_.on_routed(message, to);
  };
  broker_.may_reach_limit = [this](const Message& message) { return checks_.may_reach_limit(message); };
  broker_.on_refused = [this](const Message& message) {
    if (second_ && second_->publisher) second_->publisher->on_refused(message);
    if (neighbour_) neighbour_->on_refused(message);
    if (service_) service_->on_refused(message);
    checks_.on_refused(message);
  };
  broker_.on_confirm_lost = [this, reader](const Message& message) {
    if (neighbour_) neighbour_->on_confirm_lost(message);
    if (second_ && second_->publisher) second_->publisher->on_confirm_lost(message);
    if (reader() != nullptr) reader()->on_confirm_lost(message);
    if (service_) service_->on_confirm_lost(message);
    checks_.on_confirm_lost(message);
  };
  store_->on_failed_attempt = [this](const std::string& payload) { checks_.on_failed_attempt(payload); };
}

PlayedStory play_story(uint64_t seed, const StoryOptions& options) {
  Story story(seed);
  return play_unless_skipped(story, story.clock(), options);
}

}  // namespace bellhop::test::model

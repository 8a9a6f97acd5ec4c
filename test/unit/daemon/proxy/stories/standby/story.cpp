// Chooses the services and the incidents of a story with a spool, and plays it.
#include "test/unit/daemon/proxy/stories/standby/story.h"

#include "daemon/base/epoch.h"
#include "daemon/broker/lockout.h"
#include "test/unit/daemon/proxy/stories/standby/forwarder.h"
#include "test/unit/daemon/proxy/stories/standby/service.h"

namespace bellhop::test::model {

namespace spooling {

// Times in this class count from the story's start.
class StandbyStory {
 public:
  explicit StandbyStory(uint64_t seed) : clock(seed) {
    const bool is_of_guests = seed >= guests_range_first_seed;
    ledger_.is_always = is_of_guests ? has("spool.when is always", 3) : seed >= always_range_first_seed;
    simulated_epoch_ms = &clock.now_ms;
    lockout().clear();  // it is the process's, and an earlier story may have ended with a refused login
    if (is_of_guests) {
      choose_guest_story();
      return;
    }
    choose_setting();
    choose_incidents();
    choose_services();
    choose_rare_service();
    choose_outage_service();
  }
  ~StandbyStory() {
    sidecar_.reset();
    simulated_epoch_ms = nullptr;
    forget_broker_size_limit();
  }

  // Empty: all is well.
  std::string play() {
    constexpr uint64_t events_max = 200'000, overtime_ms = 30'000;
    start();
    for (uint64_t events = 0; clock.fault.empty() && !(clock.has_only_timers() && what_waits().empty());) {
      if (++events > events_max || clock.now_ms > ledger_.recovered_ms + overtime_ms || !clock.advance())
        return "the story does not end: " + what_waits();
      sidecar_->check_sessions();
    }
    ledger_.judge();
    topology_.judge();
    for (const Service& service : services_) service.judge();
    return clock.fault;
  }

  Clock clock;
  std::set<std::string_view> trait_names;

 private:
  static constexpr uint64_t drain_timeout_ms = 8000;
  static constexpr uint64_t recovery_ms = 4000;  // from the last incident's end until the spool is not used
  struct Cast {
    Habits habits;
    std::vector<uint64_t> bursts_ms{};
    uint64_t begins_ms = 0;
    bool has_last_burst = true;
    bool follows_previous = false;  // it makes a burst if the service before it leaves during an outage
  };
  struct Period {
    uint64_t from_ms, to_ms;
  };

  // True once in so many stories.
  bool has(std::string_view trait, uint64_t one_in) {
    if (!clock.one_in(one_in)) return false;
    trait_names.insert(trait);
    return true;
  }
  void at(uint64_t time_ms, const std::string& what, Clock::Event event) {
    clock.after(time_ms, [this, what, event = std::move(event)] {
      clock.note(what);
      event();
    });
  }

  void choose_setting() {
    broker_.version = clock.one_in(2) ? std::pair(3, 10) : std::pair(4, 3);
    broker_.is_quorum = false;
    broker_.defers_transactions = true;
    broker_.joins_acks = has("the broker joins its acks", 2);
    broker_.joins_nacks = broker_.joins_acks && clock.one_in(2);
    if (broker_.joins_acks && has("queues are slow to confirm", 2)) broker_.confirm_ms_max = 60;
    if (has("the broker is slow", 3)) broker_.latency_ms_max = 30;
    if (has("reads end inside frames", 10)) broker_.read_bytes_max = 40 + clock.below(200);
    if (has("the store is slow", 5)) store_->latency_ms_max = 200;
    if (has("the spool is small", 6)) spool_->messages_max = 2 + clock.below(8);
    if (has("the spool's flush is slow", 3)) spool_->flush_ms_max = 300;
    if (has("some of the spool's flushes fail", 6)) spool_->fails_one_in = 3;
    if (has("the forwarder is slow", 2)) {
      speed_.round_ms = 20 + clock.below(300);
      speed_.batch_max = 1;
    }
  }

  // --- incidents ---

  // Each but the first often hits the recovery from the one before.
  void choose_incidents() {
    for (uint64_t left = 1 + clock.below(3); left > 0; --left) {
      const uint64_t from_ms = incidents_.empty() || clock.one_in(3) ? 100 + clock.below(2500)
                               : clock.one_in(2) ? some_moment_ms()
                                                 : incidents_.back().to_ms + clock.below(1000);
      const uint64_t for_ms =
          clock.one_in(2) ? 20 + clock.below(800) : connect_timeout_ms + clock.below(2500);
      const bool is_outage = incidents_.empty() && !ledger_.is_always ? !clock.one_in(10) : clock.one_in(2);
      incidents_.push_back(
          {from_ms, from_ms + (is_outage ? plan_outage(from_ms, for_ms) : plan_other(from_ms, for_ms))});
      calm_ms_ = std::max(calm_ms_, incidents_.back().to_ms);
    }
  }
  // These two return how long it lasts.
  uint64_t plan_outage(uint64_t from_ms, uint64_t for_ms) {
    if (has("the broker's connections are cut", 5)) {
      for_ms = 0;
      at(from_ms, "the broker's connections are cut",
         [this] { broker_.cut([](const auto&) { return true; }); });
    } else if (has("the broker falls silent", ledger_.is_always ? 2 : 4)) {
      // Otherwise a proxy's kernel acknowledges the packets, and only the heartbeats can tell.
      const bool drops_packets = has("the network drops packets", 2);
      const bool is_long =
          drops_packets || (ledger_.is_always && has("no heartbeat tells of a silent broker", 2));
      if (!is_long) heartbeat_s_ = 1;
      for_ms += clock.below(is_long ? 10'000 : 2000);
      at(from_ms, drops_packets ? "the network drops packets" : "the broker falls silent",
         [this, for_ms, drops_packets] {
           for (const Broker::Peer& peer : broker_.peers()) {
             if (drops_packets && peer.state != Broker::Peer::State::closed) peer.wire->drop_packets();
           }
           broker_.vanish(for_ms);
         });
    } else {
      const bool is_crash = has("the broker crashes", 2);
      at(from_ms, is_crash ? "the broker crashes" : "the broker restarts", [this, for_ms, is_crash] {
        if (is_crash) broker_.cut([](const auto&) { return true; });
        broker_.restart(for_ms);
      });
    }
    if (for_ms != 0 && has("the broker returns without its queues", 2))
      at(from_ms, "its queues are gone", [this] { topology_.wipe(); });
    ledger_.outages.add(Clock::start_ms + from_ms, Clock::start_ms + from_ms + for_ms);
    return for_ms;
  }
  uint64_t plan_other(uint64_t from_ms, uint64_t for_ms) {
    if (ledger_.is_always && has("the link is full", 3))
      return plan_full_link(from_ms, request_wait_ms + for_ms);
    if (has("the sidecar is killed", 4)) {
      at(from_ms, "the sidecar is killed", [this] {
        spool_->crash();
        sidecar_->kill();
      });
      return 0;
    }
    if (has("the sidecar is drained", 3)) {
      at(from_ms, "the sidecar gets SIGTERM", [this] { sidecar_->sigterm(); });
      ledger_.has_drain = true;
      calm_ms_ = std::max(calm_ms_, from_ms + drain_timeout_ms);
      return 200;
    }
    if (has("the spool's disk stalls", 4)) {
      at(from_ms, "the spool's disk stalls",
         [this, for_ms] { spool_->stalls_until_ms = clock.now_ms + for_ms; });
      return for_ms;
    }
    trait_names.insert("the broker has an alarm");
    if (has("the alarm outlasts the wait for a dead link", 4)) for_ms += 5000;
    at(from_ms, "the broker has an alarm", [this, for_ms] { broker_.raise_alarm(for_ms); });
    return for_ms;
  }
  // The broker gets all that was written, but late. That excuses nothing, unless it keeps a session from
  // rejoining after an outage.
  uint64_t plan_full_link(uint64_t from_ms, uint64_t for_ms) {
    at(from_ms, "the link is full", [this, for_ms] {
      if (ledger_.outages.overlap(clock.now_ms, clock.now_ms))
        ledger_.outages.add(clock.now_ms, clock.now_ms + for_ms);
      link_is_full_until_ms_ = std::max(link_is_full_until_ms_, clock.now_ms + for_ms);
      for (const Broker::Peer& peer : broker_.peers()) {
        if (peer.state == Broker::Peer::State::open) read_late(peer, for_ms);
      }
    });
    return for_ms;
  }
  void read_late(const Broker::Peer& peer, uint64_t after_ms) {
    peer.wire->pause_reading();
    clock.after(after_ms, [&peer] {
      if (!peer.is_blocked) peer.wire->resume_reading();
    });
  }
  // A session that has given a full link up finds its next one full too.
  void on_login(const Broker::Peer& peer) {
    const Broker::Peer* before = nullptr;
    for (const Broker::Peer& each : broker_.peers())
      before = each.name == peer.name && &each != &peer ? &each : before;
    if (before != nullptr && before->lost_ms == never && clock.now_ms < link_is_full_until_ms_)
      read_late(peer, link_is_full_until_ms_ - clock.now_ms);
  }
  // Mostly one at which an incident begins or ends.
  uint64_t some_moment_ms() {
    const Period& incident = incidents_[clock.below(incidents_.size())];
    switch (clock.below(6)) {
      case 0:
      case 1:
        return incident.from_ms - std::min(incident.from_ms, clock.below(3 * broker_.latency_ms_max + 6));
      case 2:
        return incident.from_ms + clock.below(incident.to_ms - incident.from_ms + 1);
      case 3:
        return clock.below(calm_ms_ + 1);
      default:
        return incident.to_ms + clock.below(1200);
    }
  }

  // --- services ---

  Mode any_mode() {
    return has("transactions", 6) ? Mode::transactions : has("no confirms", 3) ? Mode::plain : Mode::confirms;
  }
  Cast& add(Habits habits, uint64_t bursts) {
    Cast& cast = casts_.emplace_back(Cast{std::move(habits)});
    while (cast.bursts_ms.size() < bursts) {
      cast.bursts_ms.push_back(some_moment_ms());
      if (clock.one_in(3)) cast.bursts_ms.push_back(cast.bursts_ms.back() + clock.below(20));
    }
    return cast;
  }
  void choose_services() {
    const bool has_consumer = has("a consumer", 3);
    if (has_consumer) add_consumer();
    if (!has_consumer || clock.one_in(2)) add_publisher("a");
    // Only heartbeats tell of a silent broker, so one session may spool while another still sends.
    if (!has_consumer && clock.one_in(heartbeat_s_ == 1 ? 1 : 3)) add_publisher("b");
  }
  void add_publisher(const char* name) {
    Habits habits{name, {any_mode()}, {Way::order, Way::order}};
    while (habits.channels.size() < 3 && has("several channels", 3)) habits.channels.push_back(any_mode());
    if (has("publishes on another route", 2)) habits.ways.push_back(Way::event);
    if (has("publishes with direct reply-to", 12)) habits.ways.push_back(Way::request);
    if (has("unroutable publishes", 4)) habits.ways.push_back(Way::unroutable);
    if (has("publishes to a full queue", 6)) habits.ways.push_back(Way::nacked);
    if (has("publishes to a missing exchange", 10)) habits.ways.push_back(Way::no_exchange);
    if (has("starts of runs", 10)) habits.ways.push_back(Way::start);
    habits.selects_late = clock.one_in(2);
    habits.is_brief = has("a connection for each burst", 5);
    habits.has_chores = has("other methods between publishes", 3);
    habits.declares_later = has("a queue is declared between publishes", 3);
    habits.halts = has("pauses within a publish", 5);
    habits.heeds_blocked = has("a publisher heeds connection.blocked", 3);
    habits.declares_without_wait = has("declarations with no-wait", 6);
    habits.has_inner_exchange = has("a binding between exchanges", 6);
    habits.has_exclusive_queue = has("an exclusive queue", 15);
    habits.publishes_behind_declaration =
        ledger_.is_always && has("a publish behind an unanswered declaration", 2);
    if (ledger_.is_always && has("a publisher only spools", 2)) {
      habits.ways = {Way::order};
      std::ranges::replace(habits.channels, Mode::transactions, Mode::confirms);
      habits.has_chores = habits.declares_later = habits.has_exclusive_queue = false;
      habits.publishes_behind_declaration = false;
    }
    habits.renews_channels = ledger_.is_always && !habits.has_chores && has("a channel for each burst", 3);
    Cast& cast = add(std::move(habits), 3 + clock.below(4));
    if (has("a publisher comes late", 8)) cast.begins_ms = some_moment_ms();
  }
  void add_consumer() {
    Habits habits{
        "w", {has("a consumer with transactions", 3) ? Mode::transactions : any_mode()}, {Way::order}};
    habits.consumes = true;
    habits.burst_max = 2;
    habits.selects_late = !clock.one_in(4);
    habits.has_chores = clock.one_in(2);
    habits.halts = clock.one_in(5);
    if (clock.one_in(2)) habits.ways.push_back(Way::event);
    if (habits.channels.front() == Mode::transactions && clock.one_in(2))
      habits.ways.push_back(clock.one_in(2) ? Way::no_exchange : Way::unroutable);
    if (clock.one_in(4)) habits.channels.push_back(any_mode());
    if (spool_->messages_max < 10 && has("a consumer heeds connection.blocked", 2)) {
      habits.ways.clear();
      habits.channels = {Mode::plain};
      habits.heeds_blocked = true;
    }
    add(std::move(habits), clock.below(4));
    for (uint64_t left = 2 + clock.below(5); left > 0; --left) mail_ms_.push_back(some_moment_ms());
  }
  // These are slow to play, or have only one rule to show.
  void choose_rare_service() {
    if (has("bodies above 1 MiB that go to no store", 100)) {
      add({"bulk", {Mode::confirms}, {Way::order, Way::bulk}, 3}, 2);
      broker_.read_bytes_max = SIZE_MAX;
    } else if (has("a declaration that is too long to remember", 50)) {
      add({.name = "long", .has_long_declaration = true}, 4);
    } else if (has("a burst of more publishes than the standby keeps", 500)) {
      add({"flood", {Mode::confirms}, {Way::order}, 2000}, 1).has_last_burst = false;
      broker_.read_bytes_max = SIZE_MAX;
    } else if (has("an auto-delete queue", 20)) {
      add({.name = "caller", .has_auto_delete_queue = true}, 2);
    } else if (has("many busy connections", 200)) {
      add_crowd();
    }
  }
  // These act mostly during the first incident, which is usually an outage.
  void choose_outage_service() {
    if (trait_names.contains("the network drops packets") &&
        has("a publisher only spools into a dead link", 1)) {
      add({"edge"}, 0).bursts_ms = {incidents_.front().from_ms + clock.below(100)};
    } else if (has("a publisher without confirms has not used the spool", 7)) {
      add_tasks();
    } else if (has("a script declares its queue and leaves", 10)) {
      add_script();
    } else if (has("a publisher consumes from its auto-delete queue", 12)) {
      add({.name = "echo", .consumes_own_orders = true}, 3).bursts_ms.push_back(incidents_.front().from_ms);
    }
  }
  void add_tasks() {
    Habits habits{"task", {Mode::plain}, {Way::event}, 3};
    habits.spools_after_waiting = has("it begins to use the spool in an outage", 2);
    if (habits.spools_after_waiting) habits.ways = {Way::event, Way::order, Way::order};
    if (habits.spools_after_waiting && has("some of the spool's flushes fail", 3)) spool_->fails_one_in = 3;
    habits.is_brief = has("it closes behind its publishes", habits.spools_after_waiting ? 6 : 2);
    habits.declares_again = !habits.is_brief && has("it declares before each burst", 2);
    Cast& cast = add(std::move(habits), 1);
    for (int left = 2; left > 0; --left)
      cast.bursts_ms.push_back(incidents_.front().from_ms + 40 + clock.below(500));
  }
  // It publishes nothing, so only the owed declarations make its queues.
  void add_script() {
    Habits habits{.name = "script", .ways = {Way::event}, .only_declares = true};
    habits.binds_and_leaves = has("the script only repeats a binding", 3);
    habits.is_brief = !habits.binds_and_leaves;
    Cast& script = add(std::move(habits), 0);
    script.bursts_ms = {incidents_.front().from_ms + 10};
    script.has_last_burst = false;
    // Its first connection must have ended before the outage, and a second outage could take the queues
    // again.
    if (incidents_.size() != 1 || incidents_.front().from_ms < 1000 || script.habits.binds_and_leaves ||
        !has("a publisher relies on the script", 1))
      return;
    Cast& user =
        add({.name = "user", .channels = {Mode::plain}, .ways = {Way::event}, .queues_of = "script"}, 0);
    user.has_last_burst = false;
    user.follows_previous = true;
  }
  // Together they always have a message on its way through the spool, but none has many.
  void add_crowd() {
    constexpr uint64_t connections = 6, pause_ms = 84;
    for (uint64_t index = 0; index < connections; ++index) {
      Cast& cast = add(
          {"crowd" + std::string(1, static_cast<char>('a' + index)), {Mode::confirms}, {Way::order}, 1}, 0);
      for (uint64_t time_ms = calm_ms_ - std::min<uint64_t>(calm_ms_, 500) + index * pause_ms / connections;
           time_ms < calm_ms_ + recovery_ms + pause_ms; time_ms += pause_ms)
        cast.bursts_ms.push_back(time_ms);
    }
  }

  // --- the range of guests; the rules are those of offline/standby_publishes.h ---

  void choose_guest_story() {
    if (has("an import outruns the forwarder", 30)) return plan_import();
    choose_setting();
    if (has("a drain meets a full share", 6)) return plan_drain_of_waiting_guests();
    choose_incidents();
    if (has("the guests' share is small", 2)) spool_->guest_bytes_max = clock.below(2500);
    if (has("the spool's disk fails for a while", 4)) {
      const uint64_t from_ms = std::min(some_moment_ms(), calm_ms_), for_ms = 1 + clock.below(1000);
      at(from_ms, "the spool's disk fails",
         [this, for_ms] { spool_->fails_until_ms = clock.now_ms + for_ms; });
    }
    has("the guests' lane is forwarded late", 4);
    const bool has_vhosts = has("several virtual hosts", 3);
    if (has_vhosts) has("the other virtual host is forwarded late", 2);
    for (const char* const name : {"a", "b", "c"}) {
      add_guests(name, has_vhosts && *name != 'a' ? "other" : "/");
      if (*name != 'a' && clock.one_in(2)) break;
    }
    if (has("a publisher beside the guests only spools", 2)) add({"shop"}, 4);
  }
  // One in five of its messages is a claim.
  void add_guests(const char* name, const char* vhost) {
    Habits habits{.name = name, .channels = {Mode::plain}, .ways = {Way::event}, .vhost = vhost};
    if (has("guests share a channel with orders", 3)) habits.ways.push_back(Way::order);
    if (has("guests are unroutable", 8)) habits.ways.push_back(Way::unroutable);
    if (has("guests share a connection with confirms", 4)) habits.channels.push_back(Mode::confirms);
    habits.heeds_blocked = has("a publisher heeds connection.blocked", 2);
    habits.is_brief = has("it closes behind its publishes", 4);
    habits.halts = has("pauses within a publish", 5);
    Cast& cast = add(std::move(habits), 2);
    const Period& first = incidents_.front();
    for (int left = 3; left > 0; --left)
      cast.bursts_ms.push_back(first.from_ms + 40 + clock.below(first.to_ms - first.from_ms + 500));
  }
  Period plan_only_restart(uint64_t for_ms) {
    constexpr uint64_t from_ms = 1000;
    at(from_ms, "the broker restarts", [this, for_ms] { broker_.restart(for_ms); });
    ledger_.outages.add(Clock::start_ms + from_ms, Clock::start_ms + from_ms + for_ms);
    calm_ms_ = from_ms + for_ms;
    return incidents_.emplace_back(Period{from_ms, calm_ms_});
  }
  // Rule 4.
  void plan_drain_of_waiting_guests() {
    constexpr uint64_t closed_within_ms = 2500;
    spool_->guest_bytes_max = clock.below(2500);
    const uint64_t drain_ms = plan_only_restart(5000 + clock.below(7000)).from_ms + 500 + clock.below(1000);
    at(drain_ms, "the sidecar gets SIGTERM", [this] { sidecar_->sigterm(); });
    ledger_.has_drain = true;
    calm_ms_ = std::max(calm_ms_, drain_ms + drain_timeout_ms);
    for (const char* const name : {"a", "b"}) {
      Habits habits{.name = name, .channels = {Mode::plain}, .ways = {Way::event}};
      add(std::move(habits), 0).bursts_ms = {drain_ms - 400, drain_ms - 200, drain_ms - clock.below(5)};
    }
    clock.after(drain_ms + closed_within_ms, [this, drain_ms] {
      for (const ConnectionRecord& each : ledger_.connections())
        clock.expect(each.began_ms >= Clock::start_ms + drain_ms || each.ended_ms != never,
                     "a drain waits for the guests of " + each.name);
    });
  }
  // Rule 2. The import goes on for longer than the outage, and is the only service with guests.
  void plan_import() {
    constexpr uint64_t mib = 1 << 20, pause_ms = 20;
    const bool is_tight = has("the import fills the share", 2);
    const bool heeds_blocked = is_tight && has("a publisher heeds connection.blocked", 2);
    if (is_tight) spool_->guest_bytes_max = mib;
    speed_ = {2 * pause_ms, 1};
    const Period outage = plan_only_restart(is_tight ? 1000 : 200);
    calm_ms_ += 4000;
    Cast& cast = add({.name = "import",
                      .channels = {Mode::plain},
                      .ways = {Way::log},
                      .burst_max = 1,
                      .heeds_blocked = heeds_blocked},
                     0);
    for (uint64_t time_ms = outage.from_ms + 50; time_ms < calm_ms_; time_ms += pause_ms)
      cast.bursts_ms.push_back(time_ms);
    const auto bytes_max = std::make_shared<uint64_t>(UINT64_MAX);
    clock.after(outage.to_ms - 1, [this, is_tight, heeds_blocked] {
      const ConnectionRecord& import = ledger_.connections().back();
      clock.expect(import.is_blocked == heeds_blocked, "an import without room is not told so");
      clock.expect(
          !is_tight || (import.guest_bytes > mib / 2 && import.guest_bytes < mib / 9 * 8 + log_bytes / 8),
          "an import takes too little of the share, or leaves the others too little");
    });
    on_login_ = [this, bytes_max] {
      constexpr uint64_t rejoining_bytes = 8 * log_bytes;
      *bytes_max = ledger_.connections().back().guest_bytes + spool_->guest_lane("/").bytes() + 4 * mib +
                   rejoining_bytes;
    };
    clock.after(calm_ms_ + recovery_ms, [this, bytes_max] {
      clock.expect(ledger_.connections().size() == 1, "an import loses its connection");
      clock.expect(ledger_.connections().back().guest_bytes <= *bytes_max,
                   "an import follows its guests without end");
    });
  }

  // --- playing ---

  std::shared_ptr<const config::Config> load() const {
    const bool has_starts = trait_names.contains("starts of runs");
    // Nothing opens these directories: the story's store and spool stand in for them.
    config::Loaded loaded = config::load_text(
        fmt::format(
            "broker: {{ url: 'amqp://user:secret@localhost', heartbeat: {}s, connect_timeout: {}ms }}\n"
            "limits: {{ inflight_bytes: 2MiB, drain_timeout: {}ms }}\n"
            "spool: {{ path: /spool{} }}\n"
            "stores: {{ bucket: {{ type: filesystem, path: /bucket, retention: 30d }} }}\n"
            "claim_check: {{ store: bucket, threshold: {} }}\n"
            "routes:\n"
            "- {{ name: orders, match: {{ exchange: orders }}, durability: spool }}\n"
            "- {{ name: bulk, match: {{ exchange: bulk }}, durability: spool, claim_check: {{ enabled: false "
            "}} }}\n"
            "- {{ name: logs, match: {{ exchange: logs }}, claim_check: {{ enabled: false }} }}\n",
            heartbeat_s_, connect_timeout_ms, drain_timeout_ms, ledger_.is_always ? ", when: always" : "",
            claim_threshold_bytes) +
            (has_starts
                 ? "- { name: s, match: { exchange: starts }, durability: spool, slip: { pipeline: s } }\n"
                   "pipelines: { s: { steps: [letters] } }\n"
                 : ""),
        "test");
    CAPTURE(loaded.errors);
    REQUIRE(loaded.errors.empty());
    return std::make_shared<const config::Config>(std::move(loaded.config));
  }
  void connect_checks() {
    broker_.on_routed = [this](const Message& message, const std::string& queue) {
      ledger_.on_routed(message, queue, topology_.link);
    };
    broker_.on_refused = [this](const Message& message) { ledger_.on_refused(message, topology_.link); };
    broker_.on_settled = [this](const Message& mail, const Broker::Peer&, Broker::Settled how) {
      if (how != Broker::Settled::requeued) ledger_.on_acked(mail);
    };
    broker_.on_taken_back = [this](const Message& mail, const Broker::Peer&, bool) {
      ledger_.acks.erase(mail.id());
    };
    broker_.on_login = [this](const Broker::Peer& peer) {
      on_login(peer);
      on_login_();
    };
    broker_.on_confirm_lost = [](const Message&) {};  // the ledger asks the message's link
    ledger_.was_drain_out_of_time = [this](uint64_t at_ms) { return sidecar_->was_out_of_time(at_ms); };
  }
  void start() {
    std::string traits;
    for (const std::string_view name : trait_names) traits += std::string(name) + "; ";
    clock.note(traits);
    connect_checks();
    spool_->on_new_lane = [this](MemorySpool::Lane& lane) {
      lane.record.is_late =
          (lane.record.is_for_guests && trait_names.contains("the guests' lane is forwarded late")) ||
          (lane.record.vhost != "/" && trait_names.contains("the other virtual host is forwarded late"));
      forwarders_.emplace_back(clock, broker_, topology_, *spool_, lane, ledger_, speed_);
    };
    sidecar_.emplace(clock, broker_, std::vector<std::shared_ptr<ClaimStore>>{store_}, load(), 0, nullptr,
                     [this] {
                       spool_->open();
                       return spool_;
                     });
    if (clock.one_in(2)) sidecar_->idle_tick_ms = 1'000'000;
    stage_.emplace(Stage{clock, *sidecar_, topology_, *spool_, ledger_});
    const uint64_t recovered_ms = calm_ms_ + recovery_ms;
    ledger_.recovered_ms = Clock::start_ms + recovered_ms;
    at(calm_ms_ + 1200, "the spool and its forwarder are well", [this] {
      spool_->flush_ms_max = 5;
      spool_->fails_one_in = 0;
      speed_.round_ms = 40;
      speed_.batch_max = SIZE_MAX;
    });
    for (const Cast& cast : casts_) {
      Service& service = services_.emplace_back(*stage_, cast.habits);
      if (cast.follows_previous) {
        std::prev(services_.end(), 2)->on_done = [this, &service] {
          // Only a session that has yet to rejoin waits for the owed declarations.
          if (broker_.is_away()) service.burst();
        };
      }
      clock.after(cast.begins_ms, [&service] { service.connect(); });
      for (const uint64_t time_ms : cast.bursts_ms) clock.after(time_ms, [&service] { service.burst(); });
      if (cast.has_last_burst) clock.after(recovered_ms, [&service] { service.burst(true); });
    }
    if (!mail_ms_.empty()) mail_ms_.push_back(recovered_ms);
    for (size_t index = 0; index < mail_ms_.size(); ++index)
      clock.after(mail_ms_[index], [this, index] { send_mail("mail " + std::to_string(index + 1)); });
  }
  void send_mail(const std::string& id) {
    const Buffer frame = header_frame(1, id.size(), id);
    const Bytes header = proto::whole_frame(frame).payload;
    Message mail{"", std::string(Broker::mail_queue), Buffer(header.begin(), header.end()), id};
    mail.is_mail = true;
    broker_.enqueue(std::move(mail));
  }
  std::string what_waits() {
    std::string what = broker_.what_waits();
    for (const Service& service : services_) what = what.empty() ? service.what_waits() : what;
    return what.empty() ? sidecar_->what_waits() : what;
  }

  Broker broker_{clock};
  const std::shared_ptr<Store> store_ = std::make_shared<Store>(clock);
  Topology topology_{clock, broker_};
  Ledger ledger_{clock, broker_, *store_};
  const std::shared_ptr<MemorySpool> spool_ = std::make_shared<MemorySpool>(clock, ledger_);
  SimpleForwarder::Speed speed_;
  std::list<SimpleForwarder> forwarders_;
  std::optional<Sidecar> sidecar_;
  std::optional<Stage> stage_;
  std::list<Service> services_;

  std::vector<Period> incidents_;
  std::list<Cast> casts_;
  std::vector<uint64_t> mail_ms_;
  std::function<void()> on_login_ = [] {};
  uint64_t calm_ms_ = 0, heartbeat_s_ = 30;
  uint64_t link_is_full_until_ms_ = 0;  // by the clock
};

}  // namespace spooling

PlayedStory play_standby_story(uint64_t seed, const StoryOptions& options) {
  spooling::StandbyStory story(seed);
  return play_unless_skipped(story, story.clock, options);
}

}  // namespace bellhop::test::model

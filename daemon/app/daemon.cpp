#include "daemon/app/daemon.h"

#include <unistd.h>

#include <algorithm>
#include <system_error>

#include "config/own_address.h"
#include "daemon/app/announce.h"
#include "daemon/app/make_snapshot.h"
#include "daemon/app/service_status.h"
#include "daemon/app/warnings.h"
#include "daemon/base/fixed_wait.h"
#include "daemon/base/version_number.h"
#include "daemon/broker/lockout.h"
#include "daemon/claims/drivers/driver_table.h"
#include "daemon/listen/paths_json.h"
#include "daemon/log/assert.h"
#include "daemon/log/log.h"
#include "daemon/log/trouble.h"
#include "daemon/os/process_limits.h"
#include "daemon/runs/event_sender.h"
#include "daemon/traces/span_sender.h"

namespace bellhop {

namespace {

// The end of drain_timeout is kept for closing the stores.
constexpr uint64_t last_closes_ms_max = 2000;
constexpr uint64_t handlers_check_ms = 10;
const uint64_t housekeeping_ms = fixed_wait_ms("housekeeping", 5000);
constexpr unsigned trims_after_shrinking = 2;  // threads that have just ended give some back only later
constexpr std::chrono::milliseconds daemon_last_wait{1000};

EventOutlet event_outlet_of(Shared& shared) {
  const auto access = [&shared] {
    const auto snapshot = shared.current.get();
    return EventOutlet::Access{snapshot->config, snapshot->tls};
  };
  return {access, [meter = shared.meter](uint64_t events) { meter->events_written(events); },
          [meter = shared.meter](uint64_t events) { meter->events_dropped(events); }};
}

void log_stopped() {
  troubles().sum_up_all(TroubleBook::Clock::now());
  log_info("stopped");
}

}  // namespace

Daemon::Daemon(std::shared_ptr<const config::Config> config, config::Source source,
               const ServiceEnvironment& environment, InheritedSockets inherited)
    : config_(std::move(config)),
      source_(std::move(source)),
      inherited_(std::move(inherited)),
      notices_(environment) {}

Daemon::~Daemon() {
  if (!loop_open_) return;
  if (closer_.joinable()) closer_.join();
  admin_.reset();  // its thread asks the others
  reloader_.reset();
  shared_.control.exchange(nullptr);
  signals_.reset();
  config_watch_.reset();
  broker_watch_.reset();
  listener_.reset();
  reception_.reset();
  sessions_.reset();
  if (mailbox_ != nullptr) mailbox_->close();
  notices_.close();
  drain_timer_.close();
  late_drain_timer_.close();
  handlers_timer_.close();
  housekeeping_timer_.close();
  uv_run(&loop_, UV_RUN_DEFAULT);  // libuv lets go of their handles
  uv_loop_close(&loop_);
}

int Daemon::run(const std::function<void(const std::vector<std::string>&)>& listening) {
  const auto cannot_start = [this](const std::string& why) {
    log_error("cannot start", {{"reason", why}});
    if (stores_.close_all()) return 1;
    listener_.reset();
    finish_log(last_lines_wait);
    _exit(1);  // a store's destructor would wait for its mount
  };
  if (auto opened = open_stores_and_spool(); !opened) return cannot_start(opened.error());
  if (auto opened = open_loop(); !opened) return cannot_start(opened.error());
  if (auto opened = open_listeners(); !opened) return cannot_start(opened.error());
  // The files may have changed since the start read them.
  if (config_->admin.watch) reloader_->request_if_changed();
  spool_.begin_forwarding(shared_.current, shared_.control, *shared_.run_events, *shared_.spans);
  for (const std::string& address : listener_->addresses()) log_info("listening", {{"address", address}});
  if (listening) listening(listener_->addresses());
  enter(State::serving);
  notices_.ready(&loop_, [this] { return status(); });
  uv_run(&loop_, UV_RUN_DEFAULT);
  log_stopped();
  return 0;
}

void Daemon::enter(State next) {
  const State before = state_.exchange(next);
  BELLHOP_ASSERT(static_cast<int>(next) == static_cast<int>(before) + 1,
                 "the daemon goes through its states in order");
}

// --- starting ---

Result<void> Daemon::open_stores_and_spool() {
  const config::Config& config = *config_;
  notices_.say("opening the stores");
  shared_.meter = std::make_unique<Meter>(config);
  shared_.budget = std::make_unique<Quota>(config.limits.inflight_bytes);
  shared_.hop_bodies = std::make_unique<Quota>(config.limits.inflight_bytes);
  shared_.limit_inflight(config.limits.inflight_bytes);
  auto made = make_snapshot(config_, *shared_.meter, nullptr);
  if (!made) return Error{made.error()};
  for (const auto& store : made.value()->stores->all()) stores_.keep(store);
  if (auto opened = spool_.open(config); !opened) return Error{opened.error()};
  for (const auto& store : made.value()->stores->all()) store->begin_upkeep(spool_.renewer());
  shared_.spool = spool_.spool();
  shared_.local_payloads = spool_.local_payloads();
  announce_sidecar(*made.value());
  shared_.control.exchange(make_control(*made.value()));
  shared_.run_events = std::make_shared<EventSender>(event_outlet_of(shared_));
  shared_.spans = std::make_shared<SpanSender>(shared_.meter->spans());
  shared_.spans->use(config.traces);
  shared_.current.set(std::move(made.value()));  // nothing here keeps it
  return {};
}

Result<void> Daemon::open_loop() {
  if (int error = uv_loop_init(&loop_); error != 0)
    return Error{std::string("cannot open a loop: ") + uv_strerror(error)};
  loop_open_ = true;
  housekeeping_timer_ = Timer(&loop_, [this] { housekeeping(); });
  housekeeping_timer_.unref();
  housekeeping_timer_.start(housekeeping_ms, housekeeping_ms);
  auto mailbox = Mailbox::open(&loop_);
  if (!mailbox) return Error{mailbox.error()};
  mailbox_ = mailbox.value();
  sessions_ = std::make_unique<Sessions>(&loop_, shared_, mailbox_);
  // Before there is a socket that a signal could leave behind.
  auto signals =
      Signals::watch(&loop_, [this] { drain(); }, [this] { stop_now(); }, [this] { reloader_->request(); });
  if (!signals) return Error{signals.error()};
  signals_ = std::move(signals.value());
  return {};
}

Result<void> Daemon::open_listeners() {
  const config::Config& config = *config_;
  reception_ =
      std::make_unique<Reception>(&loop_, shared_.current, shared_.meter->http(), mailbox_, *sessions_);
  for (const std::string& warning : config::listeners_on_brokers_address(config)) log_warn(warning);
  auto listener = Listener::open(
      &loop_, config.listen, inherited_,
      [this](Accepted accepted) { reception_->accept(std::move(accepted)); }, config.broker);
  if (!listener) return Error{listener.error()};
  listener_ = std::move(listener.value());
  tell_warnings(config);
  reloader_ = std::make_unique<Reloader>(
      source_, shared_.current, *shared_.meter, reload_, mailbox_,
      Reloader::Use{[this](const Reloader::Next& next) { return apply_config(next); },
                    [this](const std::vector<std::string>& files) { watch_files(files); },
                    [this] { notices_.reload_begins(); }, [this] { notices_.reload_over(); },
                    [this](const Snapshot& next) { return make_control(next); }});
  if (auto opened = open_admin(config.admin); !opened) return Error{opened.error()};
  listener_->complete_localhost(config.listen, config.broker);
  return {};
}

std::shared_ptr<Control> Daemon::make_control(const Snapshot& of) const {
  Control::Opened opened;
  if (const auto spool = spool_.spool())
    opened = [spool](const std::string& vhost, const BrokerGreeting& greeting) {
      spool->broker_memory().note_own_login(vhost, greeting);
    };
  if (of.config->broker.can_log_in()) shared_.meter->expect_login();
  shared_.control.give_way_to(of.config);
  return std::make_shared<Control>(of.config, of.tls, tells(shared_.meter), shared_.control.vhosts(),
                                   std::move(opened));
}

Result<void> Daemon::open_admin(const config::Admin& where) {
  AdminSources sources;
  sources.config = [this] { return shared_.current.get()->config; };
  sources.paths = paths_json(*config_, &source_);
  sources.version = version_number();
  sources.meter = shared_.meter.get();
  sources.reload = &reload_;
  sources.http_workers = [this] { return reception_->http_workers().counts(); };
  sources.http_stalls = [this] { return reception_->http_workers().stalls(); };
  sources.taps = &shared_.taps;
  sources.inflight_bytes = [this] {
    return shared_.budget->used_bytes() + shared_.spare_bodies.used_bytes();
  };
  sources.scratch_bytes = [this] {
    return shared_.spill.quota->used_bytes() + shared_.spare_scratch.quota->used_bytes() +
           stores_.scratch_bytes();
  };
  sources.vhosts = [this] { return shared_.control.vhosts(); };
  sources.dropping_queues = [this] { return shared_.control.dropping_queues(); };
  sources.refused_declarations = [this] { return shared_.control.refusals(); };
  sources.store_id = [this](const std::string& name) {
    const auto store = shared_.current.get()->stores->find(name);
    return store != nullptr ? store->place_id() : "";
  };
  sources.store_silence = [this](const std::string& name) {
    const auto store = shared_.current.get()->stores->find(name);
    return store != nullptr ? store->silence() : "";
  };
  sources.disk_space = [watch = std::make_shared<DiskWatch>()](const config::Store& store) {
    return watch->space_of(store.name, driver_of(store)->traits.disk_space);
  };
  sources.is_draining = [this] { return is_draining(); };
  sources.drain = [this, mailbox = mailbox_] { mailbox->post([this] { drain(); }); };
  sources.request_reload = [this] { return reloader_->request(); };
  spool_.show_in(sources);
  auto admin = AdminSide::open(&loop_, where, inherited_, std::move(sources), [this] { watch_broker(); });
  if (!admin) return Error{admin.error()};
  admin_ = std::move(admin.value());
  admin_->housekeeping();
  for (const std::string& address : admin_->addresses()) log_info("admin", {{"address", address}});
  return {};
}

// --- serving ---

// From when somebody first asks how bellhop is: a broker gets no connections that nobody wants to know of.
void Daemon::watch_broker() {
  if (broker_watch_ != nullptr || is_draining()) return;
  const auto snapshot = shared_.current.get();
  broker_watch_ = std::make_unique<BrokerWatch>(
      &loop_, snapshot->config, snapshot->tls, shared_.nodes,
      [meter = shared_.meter.get()] { return lockout().take_check() || !meter->has_session_at_broker(); },
      [this](bool is_up) {
        shared_.meter->saw_broker(is_up);
        if (is_up) shared_.control.check_login();
      });
}

std::string Daemon::status() {
  ServiceFacts facts;
  facts.sessions = sessions_->size();
  if (is_draining()) {
    facts.drain_left_ms = drain_left_ms();
    return status_of(facts);
  }
  facts.addresses = listener_->addresses();
  facts.broker = shared_.meter->seen();
  facts.waits = stores_in_trouble(*shared_.current.get()->config, *shared_.meter);
  const ReloadView reload = reload_.view();
  if (!reload.last_was_successful) facts.reload_failed = reload.generation;
  return status_of(facts);
}

bool Daemon::apply_config(const Reloader::Next& next) {
  const Snapshot& snapshot = *next.snapshot;
  for (const auto& store : snapshot.stores->all()) stores_.keep(store);
  if (next.control != nullptr)
    retirement_.retire(is_draining() ? next.control : shared_.control.exchange(next.control));
  if (is_draining()) return false;
  if (next.control == nullptr) shared_.control.repeat_refused();  // the permissions may have changed
  const auto before = shared_.current.get();
  const config::Config& config = *snapshot.config;
  shared_.limit_inflight(config.limits.inflight_bytes);
  spool_.use(config);
  shared_.spans->use(config.traces);
  listener_->use(config.listen);
  snapshot.stores->use_transforms();
  shared_.current.set(next.snapshot);
  announce_sidecar(snapshot);
  sessions_->look_at_configuration();
  for (const auto& store : before->stores->all()) {
    const auto& all = snapshot.stores->all();
    if (!std::ranges::contains(all, store)) store->end_upkeep();
  }
  for (const auto& store : snapshot.stores->all()) store->begin_upkeep(spool_.renewer());
  if (config.log_level != before->config->log_level) set_log_level(config.log_level);
  tell_warnings(config);
  if (config.broker != before->config->broker && broker_watch_ != nullptr) {
    broker_watch_.reset();
    watch_broker();
  }
  return true;
}

void Daemon::watch_files(const std::vector<std::string>& files) {
  if (!shared_.current.get()->config->admin.watch || is_draining()) {
    config_watch_.reset();
    return;
  }
  if (config_watch_ == nullptr)
    config_watch_ = std::make_unique<ConfigWatch>(&loop_, [this] { reloader_->request_if_changed(); });
  config_watch_->watch(files);
}

// After 200 sessions a third to a half of what is resident was free memory that the allocator kept.
void Daemon::housekeeping() {
  if (!is_draining()) probes_.start(*shared_.current.get(), *shared_.meter, mailbox_);
  retirement_.look();
  admin_->housekeeping();
  spool_.housekeeping(shared_.current.get()->config);
  troubles().sum_up(TroubleBook::Clock::now());
  shared_.unpacked.trim();
  shared_.spare_blocks.drop_spares();
  if (sessions_->has_shrunk()) trims_due_ = trims_after_shrinking;
  if (trims_due_ > 0 || has_much_free_memory()) give_back_free_memory();
  if (trims_due_ > 0) --trims_due_;
}

// --- shutting down ---

uint64_t Daemon::drain_left_ms() const {
  return drain_deadline_ms_ - std::min(uv_now(&loop_), drain_deadline_ms_);
}

void Daemon::drain() {
  if (is_draining()) return;  // a signal and the admin socket may both ask
  enter(State::draining);
  const uint64_t timeout_ms = shared_.current.get()->config->limits.drain_timeout_ms;
  log_info("draining", {{"sessions", sessions_->size()}, {"drain_timeout_ms", timeout_ms}});
  drain_deadline_ms_ = uv_now(&loop_) + timeout_ms;
  notices_.stopping(timeout_ms);
  const DrainTimes times = drain_times(timeout_ms);
  reception_->drain(times.stopping_ms);
  sessions_->drain();
  drain_timer_ = Timer(&loop_, [this] { close_remaining_sessions(); });
  drain_timer_.start(times.stopping_ms);
  late_drain_timer_ = Timer(&loop_, [this] { shared_.drain.is_late = true; });
  late_drain_timer_.start(times.late_ms);
  // A handler may publish on any connection, also on a new one. An HTTP worker settles its lease on one.
  const auto close_unless_working = [this] {
    if (!sessions_->has_working_handler() &&
        (sessions_->size() == 0 || reception_->http_workers().counts().empty()))
      close_settled_sessions();
  };
  handlers_timer_ = Timer(&loop_, close_unless_working);
  handlers_timer_.start(handlers_check_ms, handlers_check_ms);
  close_unless_working();
}

void Daemon::close_settled_sessions() {
  handlers_timer_.stop();
  listener_->close();
  reception_->close();
  sessions_->close_settled([this] { close_stores(); });
}

void Daemon::close_remaining_sessions() {
  const uint64_t left_ms = drain_left_ms();
  if (shared_.drain.phase.exchange(EndPhase::stopping) == EndPhase::awaiting_handlers)
    close_settled_sessions();
  if (sessions_->size() != 0) {
    log_warn("drain_timeout is nearly over, bellhop closes what is left", {{"sessions", sessions_->size()}});
    sessions_->stop_all("bellhop is shutting down", left_ms);
  }
  drain_timer_ = Timer(&loop_, [this] { drain_timed_out(); });
  drain_timer_.start(left_ms);
}

// Every session has ended. A store may stand still (a dead mount), and a name lookup too: so they are
// waited for by another thread, while this one keeps the time and hears signals.
void Daemon::close_stores() {
  enter(State::closing_stores);
  housekeeping_timer_.stop();  // it begins retirements
  probes_.cancel();
  const uint64_t left_ms = drain_left_ms();
  const auto close = [this, left_ms, mailbox = mailbox_] {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(left_ms);
    spool_.finish(left_ms - std::min(left_ms, last_closes_ms_max));
    const auto half_the_rest = [deadline] {
      return std::chrono::duration_cast<std::chrono::milliseconds>(deadline -
                                                                   std::chrono::steady_clock::now()) /
             2;
    };
    shared_.run_events->finish(half_the_rest());
    shared_.spans->finish(half_the_rest());
    const bool are_stores_closed = stores_.close_all();
    shared_.control.exchange(nullptr)->stop();
    // Nobody needs what these do any more: one that stands still is left.
    if (!reloader_->stop(daemon_last_wait) || !retirement_.is_over(daemon_last_wait) ||
        !sessions_->end_loops(daemon_last_wait) || !admin_->stop_asking(daemon_last_wait))
      exit_drained();
    mailbox->post([this, are_stores_closed] {
      finish();
      if (!are_stores_closed) exit_drained();
    });
  };
  try {
    closer_ = std::thread(close);
  } catch (const std::system_error&) {
    close();
  }
}

void Daemon::drain_timed_out() {
  for (const LogFields& session : sessions_->what_is_unsettled())
    log_warn(Lifecycle::not_ended_in_time, session);
  log_warn("drain_timeout is over, bellhop ends", {{"sessions", sessions_->size()}});
  exit_at_once();
}

void Daemon::finish() {
  enter(State::stopped);
  late_drain_timer_.close();
  drain_timer_.close();
  housekeeping_timer_.close();
  signals_->ignore_all();  // the end is a moment away, and in order: one more signal changes nothing
  broker_watch_.reset();
  config_watch_.reset();
  admin_->close();
  mailbox_->close();
}

// All sessions have ended well, and no store in use has an object to remove.
void Daemon::exit_drained() {
  log_stopped();
  finish_log(last_lines_wait);
  _exit(0);
}

void Daemon::stop_now() {
  log_warn("stopped at once");
  exit_at_once();
}

// Threads may hang in a dead mount: nothing is waited for.
void Daemon::exit_at_once() {
  listener_->close();
  admin_->close();
  for (const auto& store : stores_.all()) {
    for (const std::string& key : store->uploads_under_way())
      log_warn("claim is left behind, whole or in part: no message names it",
               {{"key", key}, {"store", store->name()}});
  }
  troubles().sum_up_all(TroubleBook::Clock::now());
  finish_log(last_lines_wait);
  _exit(1);
}

}  // namespace bellhop

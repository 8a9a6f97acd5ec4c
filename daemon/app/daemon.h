// Daemon: the running bellhop. It owns the main loop and the parts that all sessions share, applies reloads
// and shuts down in order. Its states follow each other, and none is skipped:
//
//   starting ─► serving ─► draining ─► closing_stores ─► stopped
//
//   draining        from SIGTERM or `bellhop drain`: no new deliveries. Once no client holds one, the
//                   listeners close, and each session ends when it is settled.
//                   2 s before drain_timeout the remaining sessions are closed.
//   closing_stores  from the end of the last session: another thread closes the spool and the stores.
//
// In these two states drain_timeout or a second signal ends the process at once, with exit code 1.
//
// The main thread, unless a function says otherwise.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "daemon/app/admin_side.h"
#include "daemon/app/config_watch.h"
#include "daemon/app/reception.h"
#include "daemon/app/reloader.h"
#include "daemon/app/retirement.h"
#include "daemon/app/service_notices.h"
#include "daemon/app/spool_side.h"
#include "daemon/app/store_probes.h"
#include "daemon/broker/broker_watch.h"
#include "daemon/listen/listener.h"
#include "daemon/os/signals.h"
#include "daemon/os/uv_handle.h"
#include "daemon/proxy/session/sessions.h"

namespace bellhop {

class Daemon {
 public:
  // How long the end of the process waits for the log, which nobody may be reading.
  static constexpr std::chrono::milliseconds last_lines_wait{200};

  // `source` is where `config` was loaded from.
  Daemon(std::shared_ptr<const config::Config> config, config::Source source,
         const ServiceEnvironment& environment, InheritedSockets inherited);
  ~Daemon();
  Daemon(const Daemon&) = delete;
  Daemon& operator=(const Daemon&) = delete;

  // Call it once. Returns 0 after a drain, or 1 if the start failed. If a thread may hang, it ends the
  // process instead of returning. `listening`, unless empty, gets the listeners' addresses.
  int run(const std::function<void(const std::vector<std::string>&)>& listening = {});

 private:
  enum class State { starting, serving, draining, closing_stores, stopped };
  void enter(State next);
  // Any thread.
  bool is_draining() const { return state_ >= State::draining; }

  Result<void> open_stores_and_spool();
  Result<void> open_loop();
  Result<void> open_listeners();
  Result<void> open_admin(const config::Admin& where);
  // Also on the reloader's thread.
  std::shared_ptr<Control> make_control(const Snapshot& of) const;

  void watch_broker();
  std::string status();
  // Sessions pick the new configuration up before their next message. False: bellhop is shutting down.
  bool apply_config(const Reloader::Next& next);
  void watch_files(const std::vector<std::string>& files);
  void housekeeping();

  uint64_t drain_left_ms() const;
  void drain();
  void close_settled_sessions();
  void close_remaining_sessions();
  void close_stores();
  void finish();
  void drain_timed_out();
  void stop_now();
  // Any thread.
  [[noreturn]] static void exit_drained();
  [[noreturn]] void exit_at_once();

  const std::shared_ptr<const config::Config> config_;  // of the start
  const config::Source source_;
  InheritedSockets inherited_;
  ServiceNotices notices_;
  StoreKeeper stores_;
  Retirement retirement_{stores_};
  Shared shared_;
  SpoolSide spool_;
  StoreProbes probes_;
  ReloadState reload_;
  std::atomic<State> state_{State::starting};
  uv_loop_t loop_{};
  Timer drain_timer_, late_drain_timer_, handlers_timer_, housekeeping_timer_;
  bool loop_open_ = false;
  uint64_t drain_deadline_ms_ = 0;  // the loop's time
  unsigned trims_due_ = 0;
  std::shared_ptr<Mailbox> mailbox_;
  std::unique_ptr<Sessions> sessions_;
  std::unique_ptr<Reception> reception_;
  std::unique_ptr<Listener> listener_;
  std::unique_ptr<AdminSide> admin_;
  std::unique_ptr<BrokerWatch> broker_watch_;
  std::unique_ptr<Signals> signals_;
  std::unique_ptr<Reloader> reloader_;
  std::unique_ptr<ConfigWatch> config_watch_;
  std::thread closer_;
};

}  // namespace bellhop

#include "daemon/os/signals.h"

#include <atomic>
#include <csignal>
#include <string>
#include <utility>

namespace bellhop {

namespace {

constexpr int watched[] = {SIGTERM, SIGINT, SIGQUIT, SIGHUP};

}  // namespace

void ignore_other_signals() {
  // A later call must not take SIGHUP away from the daemon's handler.
  static std::atomic_flag is_done;
  if (is_done.test_and_set()) return;
  for (const int number :
       {SIGPIPE, SIGXFSZ, SIGHUP, SIGUSR1, SIGUSR2, SIGALRM, SIGVTALRM, SIGPROF, SIGIO, SIGPWR, SIGSTKFLT})
    std::signal(number, SIG_IGN);
  for (int number = SIGRTMIN; number <= SIGRTMAX; ++number) std::signal(number, SIG_IGN);
}

Signals::Signals(std::function<void()> drain, std::function<void()> stop_now, std::function<void()> hang_up)
    : drain_(std::move(drain)), stop_now_(std::move(stop_now)), hang_up_(std::move(hang_up)) {}

Result<std::unique_ptr<Signals>> Signals::watch(uv_loop_t* loop, std::function<void()> drain,
                                                std::function<void()> stop_now,
                                                std::function<void()> hang_up) {
  std::unique_ptr<Signals> signals(new Signals(std::move(drain), std::move(stop_now), std::move(hang_up)));
  for (const int number : watched) {
    Handle& handle = signals->handles_.emplace_back();
    int error =
        handle.open(uv_signal_init, loop, [self = signals.get(), number] { self->on_signal(number); });
    if (error == 0) error = uv_signal_start(handle.get(), Handle::call, number);
    if (error != 0) return Error{std::string("cannot watch signals: ") + uv_strerror(error)};
  }
  return signals;
}

void Signals::ignore_all() {
  // With the last handle of a signal libuv restores its default action, which ends the process. So there is
  // one more of each meanwhile, on a loop that never runs; it stays.
  auto* const loop = new uv_loop_t;
  if (uv_loop_init(loop) == 0) {
    for (const int number : watched) {
      auto* const handle = new uv_signal_t;
      uv_signal_init(loop, handle);
      uv_signal_start(handle, [](uv_signal_t*, int) {}, number);
    }
  }
  close();
  for (const int number : watched) std::signal(number, SIG_IGN);
}

void Signals::on_signal(int number) {
  if (number == SIGHUP) {
    hang_up_();
    return;
  }
  // A copy runs, because a callback may destroy us and with us the functions.
  const auto action = draining_ ? stop_now_ : drain_;
  draining_ = true;
  action();
}

}  // namespace bellhop

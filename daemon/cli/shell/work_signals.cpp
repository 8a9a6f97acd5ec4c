#include "daemon/cli/shell/work_signals.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <initializer_list>

namespace bellhop {

WorkSignals::WorkSignals(size_t worker_count) : is_woken_(worker_count) {
  while (wakes_.size() < worker_count) {
    if (!wakes_.emplace_back(::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)).is_open()) return;
  }
  (void)std::signal(SIGCHLD, SIG_DFL);  // where a parent ignores it, exit codes get lost
  sigset_t watched;
  sigemptyset(&watched);
  for (const int each : {SIGTERM, SIGINT, SIGHUP, SIGCHLD}) {
    struct sigaction now{};
    sigaction(each, nullptr, &now);
    if (each != SIGHUP || now.sa_handler != SIG_IGN) sigaddset(&watched, each);  // nohup
  }
  pthread_sigmask(SIG_BLOCK, &watched, nullptr);
  fd_ = FileDescriptor(::signalfd(-1, &watched, SFD_NONBLOCK | SFD_CLOEXEC));
}

unsigned WorkSignals::stops(size_t worker) {
  const std::lock_guard lock(mutex_);
  signalfd_siginfo signal{};
  while (::read(fd_.get(), &signal, sizeof signal) > 0) {
    stops_ += signal.ssi_signo == SIGCHLD ? 0 : 1;
    wake_all();
  }
  eventfd_t wakes = 0;
  if (is_woken_[worker]) ::eventfd_read(wakes_[worker].get(), &wakes);
  is_woken_[worker] = false;
  return std::max(stops_, is_stop_requested_ ? 1U : 0U);
}

void WorkSignals::request_stop() {
  const std::lock_guard lock(mutex_);
  is_stop_requested_ = true;
  wake_all();
}

void WorkSignals::pause(size_t worker, uint32_t ms) {
  using Clock = std::chrono::steady_clock;
  const auto end = Clock::now() + std::chrono::milliseconds(ms);
  for (auto now = Clock::now(); now < end && stops(worker) == 0; now = Clock::now()) {
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(end - now);
    wait(worker, static_cast<uint32_t>(left.count()));
  }
}

void WorkSignals::wait(size_t worker, uint32_t ms) {
  std::array<pollfd, 2> watched{{{fd_.get(), POLLIN, 0}, {wakes_[worker].get(), POLLIN, 0}}};
  ::poll(watched.data(), watched.size(), static_cast<int>(ms));
}

void WorkSignals::wake(size_t worker) {
  const std::lock_guard lock(mutex_);
  set_woken(worker);
}

void WorkSignals::set_woken(size_t worker) {
  if (!is_woken_[worker]) ::eventfd_write(wakes_[worker].get(), 1);
  is_woken_[worker] = true;
}

void WorkSignals::wake_all() {
  for (size_t worker = 0; worker < wakes_.size(); ++worker) set_woken(worker);
}

}  // namespace bellhop

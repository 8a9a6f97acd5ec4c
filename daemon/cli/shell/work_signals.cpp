#include "daemon/cli/shell/work_signals.h"

#include <poll.h>
#include <sys/signalfd.h>

#include <csignal>
#include <initializer_list>

namespace bellhop {

WorkSignals::WorkSignals() {
  (void)std::signal(SIGCHLD, SIG_DFL);  // where a parent ignores it, exit codes get lost
  sigset_t watched;
  sigemptyset(&watched);
  for (const int each : {SIGTERM, SIGINT, SIGHUP, SIGCHLD}) {
    struct sigaction now {};
    sigaction(each, nullptr, &now);
    if (each != SIGHUP || now.sa_handler != SIG_IGN) sigaddset(&watched, each);  // nohup
  }
  pthread_sigmask(SIG_BLOCK, &watched, nullptr);
  fd_ = FileDescriptor(::signalfd(-1, &watched, SFD_NONBLOCK | SFD_CLOEXEC));
}

unsigned WorkSignals::stops() {
  signalfd_siginfo signal{};
  while (::read(fd(), &signal, sizeof signal) > 0) stops_ += signal.ssi_signo == SIGCHLD ? 0 : 1;
  return stops_;
}

void WorkSignals::pause(uint32_t ms) {
  pollfd signal{fd(), POLLIN, 0};
  while (stops() == 0 && ::poll(&signal, 1, static_cast<int>(ms)) > 0) {
  }
}

}  // namespace bellhop

// Ctrl-C, SIGTERM, a closed terminal or pipe, for a command that holds messages: it ends its batch, gives the
// rest back, and reports what it has done.
#pragma once

#include <array>
#include <csignal>

namespace bellhop {

inline volatile std::sig_atomic_t is_interrupted = 0;

// Catches these signals while it lives.
class CaughtInterruptions {
 public:
  CaughtInterruptions() {
    for (size_t i = 0; i < signals.size(); ++i) {
      before_[i] = std::signal(signals[i], [](int) { is_interrupted = 1; });
      if (signals[i] == SIGHUP && before_[i] == SIG_IGN) (void)std::signal(SIGHUP, SIG_IGN);  // nohup
    }
  }
  ~CaughtInterruptions() {
    for (size_t i = 0; i < signals.size(); ++i) (void)std::signal(signals[i], before_[i]);
  }
  CaughtInterruptions(const CaughtInterruptions&) = delete;
  CaughtInterruptions& operator=(const CaughtInterruptions&) = delete;

 private:
  static constexpr std::array signals{SIGINT, SIGTERM, SIGHUP, SIGPIPE};
  std::array<void (*)(int), signals.size()> before_{};
};

}  // namespace bellhop

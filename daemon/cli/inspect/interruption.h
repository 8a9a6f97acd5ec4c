// Ctrl-C and SIGTERM for a command that changes a queue: it ends its batch, and reports what it has done.
#pragma once

#include <csignal>
#include <initializer_list>

namespace bellhop {

inline volatile std::sig_atomic_t is_interrupted = 0;

inline void catch_interruptions() {
  for (const int each : {SIGINT, SIGTERM}) std::signal(each, [](int) { is_interrupted = 1; });
}

}  // namespace bellhop

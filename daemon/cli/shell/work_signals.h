// WorkSignals: the signals of `bellhop work`, read from a descriptor. It blocks them for the process's life.
// SIGTERM, SIGINT and SIGHUP ask for a stop; SIGCHLD only ends a wait. Whichever worker reads a signal wakes
// all the others. Any thread; `worker` is the caller's index.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <vector>

#include "daemon/os/file_descriptor.h"

namespace bellhop {

class WorkSignals {
 public:
  // Before any thread begins.
  explicit WorkSignals(size_t worker_count);
  // False: it has failed, and errno says why.
  bool is_open() const { return fd_.is_open(); }
  size_t worker_count() const { return wakes_.size(); }
  // One of them is readable if a signal came after this worker's last call of stops().
  std::array<int, 2> fds(size_t worker) const { return {fd_.get(), wakes_[worker].get()}; }
  // How often a stop was asked for so far.
  unsigned stops(size_t worker);
  // Acts like a first signal, but a real one that follows is still the first.
  void request_stop();
  // Waits so long, or until a stop is asked for.
  void pause(size_t worker, uint32_t ms);
  // Waits at most so long for a signal or a wake() that came after this worker's last call of stops().
  void wait(size_t worker, uint32_t ms);
  void wake(size_t worker);

 private:
  // Precondition of both: the mutex is held.
  void set_woken(size_t worker);
  void wake_all();

  FileDescriptor fd_;
  std::vector<FileDescriptor> wakes_;  // an eventfd for each worker
  std::mutex mutex_;                   // guards what follows
  std::vector<bool> is_woken_;         // which eventfds are readable
  unsigned stops_ = 0;
  bool is_stop_requested_ = false;
};

}  // namespace bellhop

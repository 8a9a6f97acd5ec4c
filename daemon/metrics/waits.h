// What bellhop has found missing, and serves without until it comes: for whoever asks how
// bellhop is. The log has told why. As troubles() it is the process's, and for all threads.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace bellhop {

// One thing that may have to be waited for. Any thread, but for its making and its end.
class Wait {
 public:
  // setting: a step or a store, as it is shown: `store 'claims'`. consumer: of this queue, after a timeout.
  // named_store: the one that a held claim names, and the configuration lacks.
  enum class For : uint8_t { setting, consumer, named_store };
  explicit Wait(std::string what, For kind = For::setting) : what_(kind, std::move(what)) {}
  ~Wait() { over(); }
  Wait(const Wait&) = delete;
  Wait& operator=(const Wait&) = delete;

  // `reason` is the error that causes the wait. A later call replaces it.
  void begin(std::string reason = {});
  // True: it was waited for until now. One read of memory when it was not, so it may be called at each
  // success.
  bool over();

 private:
  const std::pair<For, std::string> what_;
  std::atomic<bool> is_on_{false};
};

// All that is waited for now, each once, sorted.
std::vector<std::string> what_is_waited_for(Wait::For kind = Wait::For::setting);
// The reason of a wait for this setting. Empty: none is known, or it is not waited for.
std::string reason_of_wait(const std::string& what);
// How many wait now, also for the same thing.
uint64_t count_of_waits(Wait::For kind);

}  // namespace bellhop

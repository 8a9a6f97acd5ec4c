// MountWatch: times the blocking calls on one directory. On a hard network mount whose server is away a call
// neither returns nor fails, so only another thread can notice. Any thread.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "proto/result.h"

namespace bellhop {

class MountWatch : public std::enable_shared_from_this<MountWatch> {
 public:
  using Clock = std::chrono::steady_clock;

  // While it lives, its thread works on the directory. `watch` outlives it, or is null. Calls do not nest.
  class Call {
   public:
    explicit Call(MountWatch* watch);
    ~Call();
    Call(const Call&) = delete;
    Call& operator=(const Call&) = delete;

   private:
    MountWatch* const watch_;
  };

  // While it lives, its thread lists the directory. A mount such as s3fs fetches the whole listing before it
  // returns the first entry, and holds up the directory's other calls meanwhile. So another thread asks the
  // mount for its size, and each answer shows that it is alive.
  class Listing {
   public:
    explicit Listing(const std::string& path);

   private:
    std::shared_ptr<void> lifetime_;  // its release ends that thread
  };

  // All users of a path share a watch, so a store that a reload opens again is known to be silent.
  static std::shared_ptr<MountWatch> of(const std::string& path);
  // After so long without progress a directory counts as unavailable.
  static uint64_t silent_after_ms();
  // A command waits longer, because it cannot recover.
  static uint64_t command_patience_ms() { return 2 * silent_after_ms(); }

  // Restarts the time of this thread's Call, if it has one.
  static void note_progress();
  // A payload was committed. Unlike a read, which a cache may serve, that proves that the server answers.
  void note_commit() { committed_at_ = Clock::now(); }

  // The longest time for which a Call has made no progress.
  uint64_t stuck_ms() const;
  // The same, but no longer than since the last commit, or the last answer during a Listing.
  uint64_t silent_ms() const;
  bool is_silent() const { return silent_ms() >= silent_after_ms(); }
  // Names the directory and stuck_ms(), for a person.
  std::string reason() const;

  // Whether a thread should stop waiting for the directory. Once the process has given up on one, the others
  // get less time, so that the waits for several stores on one server do not add up. Only a command's
  // patience outlasts a Listing: a start, a reload and a stop must go on.
  bool should_give_up(uint64_t patience_ms = command_patience_ms()) const;
  // Runs `work` on a new thread and waits for it, until should_give_up(). False: it goes on in the
  // background, so it must own all that it uses.
  bool await(const std::function<void()>& work, uint64_t patience_ms) const;
  // await() for one Call with a result. Error: reason().
  template <typename Work>
  auto ask(const Work& work, uint64_t patience_ms = command_patience_ms()) -> Result<decltype(work())> {
    const auto result = std::make_shared<std::optional<decltype(work())>>();
    const auto as_call = [self = shared_from_this(), work, result] {
      const Call call(self.get());
      result->emplace(work());
    };
    if (should_give_up(patience_ms) || !await(as_call, patience_ms)) return Error{reason()};
    return Result<decltype(work())>(std::move(**result));
  }

  // Held while a store prepares the directory. After a hang at the start, others thus wait for its marker.
  std::mutex preparing;

 private:
  explicit MountWatch(std::string path) : path_(std::move(path)) {}

  uint64_t stalled_ms() const;

  const std::string path_;
  std::atomic<Clock::time_point> committed_at_{Clock::now()}, answered_at_{Clock::now()};
  mutable std::mutex mutex_;
  std::vector<const std::atomic<Clock::time_point>*> calls_;  // each one's last progress; under the mutex
};

}  // namespace bellhop

// GroupCommit: the spool's thread, the only one that touches its files. All writes that wait when it looks
// become one transaction, so one flush serves everyone. Reads stand outside of it: they see only what is on
// disk, and go on when the disk takes nothing.
//
//     ┌─► begin ─► write, write, write ─► commit ─► done, done, done ─► read, read ─► upkeep, if due ─┐
//     └───────────────────────────────────────────────────────────────────────────────────────────────┘
//
// Upkeep deletes what was removed. After an error it tries the disk each second.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <thread>
#include <vector>

#include "daemon/spool/disk/spool_files.h"
#include "proto/result.h"

namespace bellhop {

class GroupCommit {
 public:
  // Both are called on the thread. What the work asks of the files tells no errors by itself: they come to
  // `done`, and then nothing that the whole transaction put or changed is on disk.
  using Work = std::function<void(SpoolFiles&)>;
  using Done = std::move_only_function<void(const Result<void>&)>;
  // A read may also remove messages, which needs no transaction.
  enum class Kind { write, read };

  explicit GroupCommit(std::unique_ptr<SpoolFiles> files);
  // Whatever was posted is done first.
  ~GroupCommit();
  GroupCommit(const GroupCommit&) = delete;
  GroupCommit& operator=(const GroupCommit&) = delete;

  // Any thread. Each kind keeps its order, and a read sees every write that was posted before it.
  void post(Kind kind, Work work, Done done);
  // Any thread but this one: posts and waits. `done` may be empty.
  Result<void> run(Kind kind, Work work, Done done = {});
  // Any thread. Why the disk takes nothing now; or empty.
  std::string trouble() const;
  uint64_t damaged_files() const { return damaged_files_; }
  // SpoolFiles::reusable_bytes(), as of the latest transaction.
  uint64_t reusable_bytes() const { return reusable_bytes_; }

 private:
  using Clock = std::chrono::steady_clock;
  struct Job {
    Kind kind;
    Work work;
    Done done;
  };
  void serve();
  bool commit(std::span<Job> jobs);
  bool clean();
  void keep_up();
  void note(const Result<void>& outcome);

  const std::unique_ptr<SpoolFiles> files_;     // the thread's
  std::optional<Clock::time_point> upkeep_at_;  // the thread's
  std::atomic<uint64_t> damaged_files_, reusable_bytes_;
  mutable std::mutex mutex_;
  std::condition_variable posted_;
  std::vector<Job> waiting_;  // under the lock
  bool ending_ = false;       // under the lock
  std::string trouble_;       // under the lock
  std::thread thread_;
};

}  // namespace bellhop

// Mailbox: any thread posts work to the one thread that runs a loop. Completions of a store's threads and
// calls of the main thread reach a session this way. Its lock is the only one between threads that a session
// takes, and it is held for a vector's push or swap.
#pragma once

#include <uv.h>

#include <functional>
#include <memory>
#include <mutex>
#include <vector>

#include "daemon/base/executor.h"
#include "daemon/os/file_descriptor.h"
#include "daemon/os/uv_handle.h"
#include "proto/result.h"

namespace bellhop {

class Mailbox : public Executor, public std::enable_shared_from_this<Mailbox> {
 public:
  // The loop's thread. The mailbox keeps the loop and itself alive until close(). `after` runs after each
  // batch of tasks. Error: no descriptor is left.
  static Result<std::shared_ptr<Mailbox>> open(uv_loop_t* loop, std::function<void()> after = {});
  // Any thread. One more on the loop of `front`, which wakes the loop for it: it needs no descriptor of its
  // own.
  static std::shared_ptr<Mailbox> behind(std::shared_ptr<Mailbox> front, std::function<void()> after = {});

  // Any thread, as long as the caller holds the shared_ptr, also after the loop is gone. Wakes the loop at
  // most once a batch.
  void post(PostedTask task) override;
  // The loop's thread, also inside a task. Waiting and later tasks are destroyed unrun, outside the lock. A
  // second close is ignored.
  void close();

 private:
  Mailbox() = default;
  void run_posted();

  std::shared_ptr<Mailbox> front_;  // null: it has a way in of its own
  std::function<void()> after_;     // the loop's thread
  Poll poll_;                       // the loop's thread
  std::mutex mutex_;
  // Under the lock. Not uv_async: there a loop that wakes up spins until the sender has left the call (libuv
  // 1.44), and the wake-up has often just taken the sender's processor. A sender shares it, so close() need
  // not wait.
  std::shared_ptr<const FileDescriptor> event_;
  bool open_ = true;                 // under the lock
  std::vector<PostedTask> posted_;   // under the lock
  std::vector<PostedTask> running_;  // the loop's thread; kept for its capacity
  bool closed_ = false;              // the loop's thread
};

}  // namespace bellhop

// An Executor for a thread that may wait: what stores answer is run where it is waited for.
#pragma once

#include <chrono>
#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>

#include "daemon/base/executor.h"
#include "daemon/base/mount_watch.h"

namespace bellhop {

class WaitingExecutor : public Executor {
 public:
  void post(PostedTask task) override {
    const std::lock_guard lock(mutex_);
    if (is_closed_) return;
    tasks_.push_back(std::move(task));
    wake_.notify_one();
  }
  // Waits at most so long for a task, and runs all that are there then.
  void run_within(std::chrono::milliseconds time) {
    std::deque<PostedTask> tasks;
    {
      std::unique_lock lock(mutex_);
      wake_.wait_for(lock, time, [this] { return !tasks_.empty(); });
      tasks.swap(tasks_);
    }
    for (PostedTask& task : tasks) task();
  }
  // As Executor says. A task may own the executor, so without this both could stay for ever.
  void close() {
    std::deque<PostedTask> tasks;  // they end outside of the lock
    const std::lock_guard lock(mutex_);
    is_closed_ = true;
    tasks.swap(tasks_);
  }
  // Runs what is posted until `is_done`, which only tasks change. False: the directory of `watch` hangs.
  bool run_until(const bool& is_done, const MountWatch* watch) {
    while (!is_done) {
      std::unique_lock lock(mutex_);
      while (tasks_.empty()) {
        if (watch != nullptr && watch->should_give_up()) return false;
        wake_.wait_for(lock, std::chrono::milliseconds(100));
      }
      PostedTask task = std::move(tasks_.front());
      tasks_.pop_front();
      lock.unlock();
      task();
    }
    return true;
  }

 private:
  std::mutex mutex_;
  std::condition_variable wake_;
  std::deque<PostedTask> tasks_;
  bool is_closed_ = false;
};

// Calls `ask` with an executor and a callback, and waits for what the callback gets. If the directory of
// `watch` hangs, `failure` makes the answer from the reason.
template <typename Answer, typename Ask>
Answer await_store(const Ask& ask, const MountWatch* watch = nullptr,
                   const std::function<Answer(const std::string&)>& failure = {}) {
  const auto executor = std::make_shared<WaitingExecutor>();
  std::optional<Answer> answer;
  bool is_done = false;
  ask(executor, [&](Answer given) {
    answer.emplace(std::move(given));
    is_done = true;
  });
  if (!executor->run_until(is_done, watch)) return failure(watch->reason());
  return std::move(*answer);
}

}  // namespace bellhop

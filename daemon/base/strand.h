// Strand: an Executor on a pool's threads. Its tasks run in order and one at a time, each as a job of its
// own, so that the pool's other work has turns in between.
#pragma once

#include <deque>
#include <memory>
#include <mutex>
#include <utility>

#include "daemon/base/executor.h"
#include "daemon/base/thread_pool.h"

namespace bellhop {

class Strand : public Executor, public std::enable_shared_from_this<Strand> {
 public:
  // `owner` and `work` are as in ThreadPool::run. Whoever else holds the pool stops it before letting go.
  Strand(std::shared_ptr<ThreadPool> pool, const void* owner, Work work)
      : pool_(std::move(pool)), owner_(owner), work_(work) {}

  void post(PostedTask task) override {
    {
      const std::lock_guard lock(mutex_);
      tasks_.push_back(std::move(task));
      if (tasks_.size() > 1) return;
    }
    schedule();
  }

 private:
  void schedule() {
    pool_->run(owner_, work_, [self = shared_from_this()] { self->run_front(); });
  }

  // The task keeps its place while it runs, so that post() starts no other.
  void run_front() {
    std::unique_lock lock(mutex_);
    PostedTask task = std::move(tasks_.front());
    lock.unlock();
    std::exchange(task, nullptr)();
    lock.lock();
    tasks_.pop_front();
    if (tasks_.empty()) return;
    lock.unlock();
    schedule();
  }

  const std::shared_ptr<ThreadPool> pool_;
  const void* const owner_;
  const Work work_;
  std::mutex mutex_;
  std::deque<PostedTask> tasks_;
};

}  // namespace bellhop

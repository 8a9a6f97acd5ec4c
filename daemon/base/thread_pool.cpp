// A sized pool with threads that come and go. What it promises is in the header.
#include "daemon/base/thread_pool.h"
#include "daemon/base/mount_watch.h"

#include <sys/resource.h>
#include <unistd.h>

#include <utility>

#include "daemon/base/signals_blocked.h"

namespace bellhop {

namespace {
// Enough for the calls made on it; a default stack is 8 MiB of address space and grows the resident set when
// touched.
constexpr size_t stack_bytes = 256 * 1024;
}  // namespace

ThreadPool::ThreadPool(ThreadShares shares, std::chrono::milliseconds idle_max, std::function<void()> on_idle,
                       MountWatch* watch)
    : shares_(shares),
      idle_max_(idle_max),
      on_idle_(std::move(on_idle)),
      watch_(watch),
      turns_({.all_max = shares.threads_max,
              .one_kind_max = shares.one_kind_max,
              .one_line_max = shares.one_line_max}) {}

ThreadPool::~ThreadPool() {
  stop();
}

void ThreadPool::run(const void* owner, Work work, PostedTask job, std::function<bool()> is_wanted) {
  std::unique_lock lock(mutex_);
  if (!stopping_ || live_ != 0) {
    const bool wakes =
        turns_.may_run(turns_.push_back(owner, work, {std::move(job), std::move(is_wanted)})) &&
        call_thread();
    if (live_ != 0) {
      lock.unlock();
      if (wakes) wake_.notify_one();
      return;
    }
    // No thread could be had at all: better slow than never.
    job = turns_.pop_back(owner, work).run;
  }
  lock.unlock();
  job();
}

void ThreadPool::drop_unwanted() {
  std::unique_lock lock(mutex_);
  const auto dropped = turns_.extract_if([](const Job& job) { return job.is_wanted && !job.is_wanted(); });
  lock.unlock();  // what they own may queue a job as it ends
}

bool ThreadPool::go_on(const void* owner, Work work, PostedTask job) {
  std::unique_lock lock(mutex_);
  if (live_ == 0) return false;
  const bool wakes = turns_.may_run(turns_.push_front(owner, work, {std::move(job), {}})) && call_thread();
  lock.unlock();
  if (wakes) wake_.notify_one();
  return true;
}

// A job may run. Threads come one at a time, and each calls the next if it leaves a job behind. So jobs that
// block get a thread each, while a burst of short ones is done before many threads have woken up for nothing.
// True: the caller wakes one, once it has let go of the mutex, which that thread needs first.
bool ThreadPool::call_thread() {
  if (is_one_coming_) return false;
  is_one_coming_ = idle_ != 0 || (live_ < shares_.threads_max && start_thread());
  return idle_ != 0;
}

bool ThreadPool::start_thread() {
  pthread_attr_t attributes;
  pthread_attr_init(&attributes);
  pthread_attr_setstacksize(&attributes, stack_bytes);
  const SignalsBlocked blocked;
  pthread_t thread;
  const bool started = pthread_create(&thread, &attributes, &ThreadPool::thread_main, this) == 0;
  pthread_attr_destroy(&attributes);
  if (started) ++live_;
  return started;
}

void* ThreadPool::thread_main(void* pool) {
  auto* const self = static_cast<ThreadPool*>(pool);
  pthread_setname_np(pthread_self(), self->shares_.name);
  // Linux: of this thread alone. May be refused; then it is as the others are.
  if (self->shares_.niceness != 0)
    (void)setpriority(PRIO_PROCESS, static_cast<id_t>(gettid()), self->shares_.niceness);
  self->do_jobs();
  return nullptr;
}

void ThreadPool::do_jobs() {
  std::unique_lock lock(mutex_);
  is_one_coming_ = false;
  while (true) {
    if (!ended_.empty()) {
      const std::vector<pthread_t> ended = std::exchange(ended_, {});
      lock.unlock();
      for (pthread_t thread : ended) pthread_join(thread, nullptr);
      lock.lock();
      continue;
    }
    if (std::optional<Turns<Job>::Taken> taken = turns_.take()) {
      const bool wakes = turns_.has_next() && call_thread();
      lock.unlock();
      if (wakes) wake_.notify_one();
      {
        const MountWatch::Call call(watch_);
        taken->job.run();
        taken->job = {};
      }
      lock.lock();
      turns_.ended(taken->owner, taken->work);
      continue;
    }
    if (stopping_) break;
    ++idle_;
    const bool has_timed_out = wake_.wait_for(lock, idle_max_) == std::cv_status::timeout;
    --idle_;
    is_one_coming_ = false;
    if (!has_timed_out || turns_.has_next()) continue;
    if (on_idle_) on_idle_();
    break;
  }
  --live_;
  ended_.push_back(pthread_self());
  if (live_ == 0) quiet_.notify_all();
}

void ThreadPool::stop() {
  std::vector<pthread_t> ended;
  {
    std::unique_lock lock(mutex_);
    stopping_ = true;
    wake_.notify_all();
    quiet_.wait(lock, [this] { return live_ == 0; });
    ended.swap(ended_);
  }
  for (pthread_t thread : ended) pthread_join(thread, nullptr);
}

size_t ThreadPool::thread_count() const {
  std::lock_guard lock(mutex_);
  return live_;
}

}  // namespace bellhop

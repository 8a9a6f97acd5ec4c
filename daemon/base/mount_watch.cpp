#include "daemon/base/mount_watch.h"

#include <sys/statvfs.h>

#include <algorithm>
#include <future>
#include <map>
#include <system_error>
#include <thread>

#include "daemon/base/epoch.h"
#include "daemon/base/fixed_wait.h"
#include "daemon/base/signals_blocked.h"

namespace bellhop {

namespace {

thread_local std::atomic<MountWatch::Clock::time_point> call_progressed_at;

}  // namespace

MountWatch::Call::Call(MountWatch* watch) : watch_(watch) {
  if (watch_ == nullptr) return;
  note_progress();
  const std::lock_guard lock(watch_->mutex_);
  watch_->calls_.push_back(&call_progressed_at);
}

MountWatch::Call::~Call() {
  if (watch_ == nullptr) return;
  const std::lock_guard lock(watch_->mutex_);
  std::erase(watch_->calls_, &call_progressed_at);
}

MountWatch::Listing::Listing(const std::string& path) {
  const auto end = std::make_shared<std::promise<void>>();
  lifetime_ = end;
  try {
    const SignalsBlocked blocked;
    std::thread([watch = of(path), ended = end->get_future()] {
      const std::chrono::milliseconds pause(silent_after_ms() / 10 + 1);
      while (ended.wait_for(pause) != std::future_status::ready) {
        // Unlike stat, statvfs takes no lock on the directory, and the kernel caches no answer.
        struct statvfs disk{};
        if (::statvfs(watch->path_.c_str(), &disk) == 0) watch->answered_at_ = Clock::now();
      }
    }).detach();
  } catch (const std::system_error&) {
    lifetime_.reset();  // without a thread, a slow listing counts as silence
  }
}

std::shared_ptr<MountWatch> MountWatch::of(const std::string& path) {
  struct Watches {
    std::mutex mutex;
    std::map<std::string, std::shared_ptr<MountWatch>> by_path;
  };
  static auto* const watches = new Watches;  // a stuck thread may outlive main()
  const std::lock_guard lock(watches->mutex);
  std::shared_ptr<MountWatch>& watch = watches->by_path[path];
  if (watch == nullptr) watch.reset(new MountWatch(path));
  return watch;
}

uint64_t MountWatch::silent_after_ms() {
  static const uint64_t wait_ms = fixed_wait_ms("silent_store", 10000);
  return wait_ms;
}

void MountWatch::note_progress() {
  call_progressed_at.store(Clock::now(), std::memory_order_relaxed);
}

uint64_t MountWatch::stuck_ms() const {
  const std::lock_guard lock(mutex_);
  if (calls_.empty()) return 0;
  Clock::time_point oldest = Clock::time_point::max();
  for (const auto* const progressed_at : calls_) oldest = std::min(oldest, progressed_at->load());
  return ms_since(oldest);
}

uint64_t MountWatch::silent_ms() const {
  return std::min(stalled_ms(), ms_since(answered_at_));
}

uint64_t MountWatch::stalled_ms() const {
  return std::min(stuck_ms(), ms_since(committed_at_));
}

std::string MountWatch::reason() const {
  return path_ + " has been silent for " + std::to_string(stuck_ms() / 1000) + " s: check its mount";
}

bool MountWatch::should_give_up(uint64_t patience_ms) const {
  constexpr uint64_t later_patience_ms = 2000;
  static std::atomic<bool> has_given_up = false;
  const uint64_t waited_ms = patience_ms < command_patience_ms() ? stalled_ms() : silent_ms();
  if (waited_ms < (has_given_up ? std::min(patience_ms, later_patience_ms) : patience_ms)) return false;
  if (is_silent()) has_given_up = true;
  return true;
}

bool MountWatch::await(const std::function<void()>& work, uint64_t patience_ms) const {
  std::packaged_task<void()> task(work);
  std::future<void> done = task.get_future();
  std::thread thread;
  try {
    const SignalsBlocked blocked;
    thread = std::thread(std::move(task));
  } catch (const std::system_error&) {
    work();
    return true;
  }
  while (done.wait_for(std::chrono::milliseconds(100)) != std::future_status::ready) {
    if (!should_give_up(patience_ms)) continue;
    thread.detach();
    return false;
  }
  thread.join();
  done.get();
  return true;
}

}  // namespace bellhop

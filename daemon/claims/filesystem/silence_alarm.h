// SilenceAlarm: the thread that acts when a store's calls hang (docs/stores.md, "Network mounts"). It logs
// the silence and its end, announces the store's `timeout`, and drops queued jobs that nobody waits for any
// more. It never touches the directory.
#pragma once

#include <condition_variable>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <thread>

#include "daemon/base/thread_pool.h"
#include "daemon/claims/filesystem/store_directory.h"
#include "daemon/metrics/store_meter.h"

namespace bellhop {

class SilenceAlarm {
 public:
  using Subscription = std::shared_ptr<void>;

  // All three outlive it.
  SilenceAlarm(const StorePlace& place, const MountWatch& watch, ThreadPool& pool)
      : place_(place), watch_(watch), pool_(pool) {}

  // Whoever starts it stops it before its destruction. `meter` outlives that, or is null.
  void start(StoreMeter* meter);
  void stop();

  // Any thread. `listener` is called several times a second while a call has been stuck for the store's
  // timeout. It must neither block nor end a subscription. The alarm outlives the subscription.
  [[nodiscard]] Subscription on_timeout(std::function<void()> listener);

 private:
  void run(StoreMeter* meter);

  const StorePlace& place_;
  const MountWatch& watch_;
  ThreadPool& pool_;
  std::mutex mutex_;  // the next two
  std::list<std::function<void()>> listeners_;
  bool is_stopping_ = false;
  std::condition_variable wake_;
  std::thread thread_;
};

}  // namespace bellhop

// FailureRecorder: writes a store's failure records (failure_records.h) on the store's threads, in the order
// in which they were noted, with one flush for all that have gathered. No message waits for its record.
//
// A message is often parked because its store is away. So records wait in memory until the store is back, or
// bellhop stops.
//
// A consumer at another sidecar may take a message before its record is written. So a stay that ends without
// a record gets one more look after 2 s, or at the stop. A record that comes later still keeps its payload.
//
// Any thread.
#pragma once

#include <chrono>
#include <deque>
#include <mutex>
#include <string>
#include <vector>

#include "daemon/base/thread_pool.h"
#include "daemon/claims/failed_stay.h"
#include "daemon/claims/filesystem/directory_outage.h"
#include "daemon/claims/filesystem/store_directory.h"

namespace bellhop {

class FailureRecorder {
 public:
  // `outage` and `pool` must be stopped after stop(), and before this is destroyed.
  FailureRecorder(const StorePlace& place, ThreadPool& pool, DirectoryOutage& outage)
      : place_(place), pool_(pool), outage_(outage) {}

  void note(FailedStay stay);
  // The next attempt is the last.
  void stop();

 private:
  using Clock = std::chrono::steady_clock;
  struct SecondLook {
    FailedStay stay;
    Clock::time_point due_at;
  };

  void write_soon();
  void write_waiting();
  void wake_after_pause();
  void write(const Result<StoreDirectory>& directory, const std::vector<FailedStay>& stays,
             size_t second_look_count);
  void warn(const FailedStay& stay, const std::string& reason) const;

  const StorePlace& place_;
  ThreadPool& pool_;
  DirectoryOutage& outage_;
  std::deque<SecondLook> second_looks_;  // by due_at; only for the thread that has set is_writing_
  std::mutex mutex_;                     // the next four
  std::vector<FailedStay> waiting_;
  bool is_writing_ = false;
  bool is_pausing_ = false;  // wake_after_pause() will be called
  bool is_stopped_ = false;
};

}  // namespace bellhop

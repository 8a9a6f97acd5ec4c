// Uploader: the thread that copies the spool's local payloads to their real stores (route_uploads.h). It
// needs no broker, so a link that carries only the bucket is used too. The thread starts when a payload first
// waits.
#pragma once

#include <atomic>
#include <chrono>
#include <list>
#include <memory>
#include <mutex>
#include <thread>

#include "daemon/base/waiting_executor.h"
#include "daemon/uploads/route_uploads.h"

namespace bellhop {

class Uploader {
 public:
  // Begins with what waits. All outlive it. Its destruction aborts the uploads, which start again at the next
  // start. `folder` has the files of `local`.
  Uploader(Backlogs& spool, StoreBackend& local, std::string folder, const CurrentSnapshot& current);
  ~Uploader();
  Uploader(const Uploader&) = delete;
  Uploader& operator=(const Uploader&) = delete;

  // For an end in order: waits until nothing waits any more, or nothing gets on, but no longer than
  // `at_most`.
  void finish(std::chrono::milliseconds at_most);

 private:
  void wake(UploadQueue& lane);
  void run();
  std::chrono::milliseconds advance();

  Backlogs& spool_;
  const CurrentSnapshot& current_;
  const std::shared_ptr<WaitingExecutor> executor_ = std::make_shared<WaitingExecutor>();
  std::atomic<uint64_t> unseen_wakes_{0};
  std::atomic<bool> is_getting_on_{false};

  // Its thread.
  RouteUploads::Shared shared_;
  std::map<UploadQueue*, RouteUploads> routes_;
  std::list<RouteUploads*> turns_;  // the first one gets a store's next free place
  bool is_stopped_ = false;

  std::once_flag started_;
  std::thread thread_;
};

}  // namespace bellhop

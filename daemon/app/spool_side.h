// The spool of a running bellhop: opened at its start, forwarded from when sessions are served.
#pragma once

#include <atomic>
#include <cstdint>
#include <future>
#include <memory>

#include "config/config.h"
#include "daemon/admin/sources.h"
#include "daemon/base/thread_pool.h"
#include "daemon/claims/renew_payloads.h"
#include "daemon/proxy/context/snapshot.h"
#include "daemon/spool/disk/disk_spool.h"
#include "daemon/spool/forward/forwarders.h"
#include "proto/result.h"

namespace bellhop {

class EventSender;
class SpanSender;
class StoreBackend;
class Uploader;

class SpoolSide {
 public:
  SpoolSide();
  ~SpoolSide();
  // Does nothing when none is configured.
  Result<void> open(const config::Config& config);
  // All outlive this.
  void begin_forwarding(CurrentSnapshot& current, const CurrentControl& control, EventSender& events,
                        SpanSender& spans);
  void use(const config::Config& config);
  // Main thread, every few seconds. Begins to renew the spooled messages' payloads when that is due.
  void housekeeping(std::shared_ptr<const config::Config> config);
  // For the stores' retention. It shares the spool, so it may outlive this.
  RenewPayloads renewer() const;
  // Lets the admin side see and ask the spool, if there is one. This outlives the admin side.
  void show_in(AdminSources& sources);
  // Uploads and forwards what waits as long as stores and broker take it, but no longer than `ms_max`.
  // Blocks.
  void finish(uint64_t ms_max);

  // Null: there is none.
  const std::shared_ptr<DiskSpool>& spool() const { return spool_; }
  std::shared_ptr<ClaimStore> local_payloads() const;

 private:
  std::future<std::string> ask(std::string request);
  // The future is not valid if the spool is empty.
  std::future<void> renew_claims(std::shared_ptr<const config::Config> config);

  std::shared_ptr<DiskSpool> spool_;
  std::shared_ptr<StoreBackend> local_payloads_;
  std::unique_ptr<Forwarders> forwarders_;
  std::unique_ptr<Uploader> uploader_;
  std::atomic<size_t> requests_{0};
  std::atomic<bool> is_ending_{false};
  std::atomic<uint64_t> keep_claims_at_ms_{0};  // the spool's time
  ThreadPool threads_{{2, 1, 1}};               // last: its jobs use the others
};

}  // namespace bellhop

// What the admin side shows, and what it may do: the only way from here to the rest of the daemon. All of it
// is called by the admin side's threads.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <future>
#include <memory>
#include <string>
#include <vector>

#include "config/config.h"
#include "daemon/base/http_workers.h"
#include "daemon/broker/declarer.h"
#include "daemon/metrics/disk_space.h"
#include "daemon/metrics/meter.h"
#include "daemon/metrics/reload_state.h"
#include "daemon/metrics/spool_state.h"
#include "daemon/metrics/taps.h"

namespace bellhop {

struct AdminSources {
  std::function<std::shared_ptr<const config::Config>()> config;  // in use
  std::string version;
  std::string paths;  // the answer to GET /paths
  const Meter* meter = nullptr;
  const ReloadState* reload = nullptr;
  Taps* taps = nullptr;
  std::function<uint64_t()> inflight_bytes, scratch_bytes;
  std::function<std::vector<std::string>()> vhosts;  // that sessions have used
  std::function<std::vector<DroppingQueue>()> dropping_queues = [] { return std::vector<DroppingQueue>(); };
  std::function<std::vector<RefusedDeclaration>()> refused_declarations = [] {
    return std::vector<RefusedDeclaration>();
  };
  std::function<std::string(const std::string& store)> store_id = [](const std::string&) { return ""; };
  std::function<std::string(const std::string& store)> store_silence = [](const std::string&) { return ""; };
  std::function<std::optional<DiskSpace>(const config::Store&)> disk_space = [](const config::Store&) {
    return std::optional<DiskSpace>();
  };
  std::function<HttpWorkers::Counts()> http_workers = [] { return HttpWorkers::Counts(); };
  std::function<HttpWorkers::Stalls()> http_stalls = [] { return HttpWorkers::Stalls(); };
  std::function<bool()> is_draining;
  std::function<void()> drain;  // begins it, and returns at once
  // Returns at once: the number of the look (ReloadView::looks) that will see the file as it is now. 0:
  // bellhop ends.
  std::function<uint64_t()> request_reload;
  // Both are empty without a spool, and return at once. A future that is not valid(): no request is taken
  // now.
  std::function<SpoolState()> spool;
  std::function<std::future<std::string>(std::string request)> ask_spool;
  std::string spool_id;  // empty without a spool
  // With the disk as it is now. Only the admin server's thread may ask, which then waits a moment for the
  // disk.
  std::function<SpoolRoom(const SpoolState&, const config::Config&)> spool_room =
      [](const SpoolState&, const config::Config&) { return SpoolRoom(); };
  std::chrono::system_clock::time_point started_at = std::chrono::system_clock::now();
};

// Where the pipelines of this bellhop are: in a few of the virtual hosts in use, else in the default one
// ("").
std::vector<std::string> vhosts_to_ask(const AdminSources& sources);

// One thing that has to be right before a publish made now would be taken.
struct ReadyCheck {
  std::string name, text;
  bool ok = false;
  std::string reason = {};  // a failing store's latest error, which may name a claim's key
};
// Without `with_reasons`, `reason` stays empty, and `text` refers to the log instead.
ReadyCheck check_store(const AdminSources& sources, const std::string& store, bool with_reasons = false);
std::vector<ReadyCheck> ready_checks(const AdminSources& sources, bool with_reasons = false);

}  // namespace bellhop

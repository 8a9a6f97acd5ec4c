// Everything that differs between kinds of store, for one configured store. Each kind implements it in its
// own folder and has a row in drivers/driver_table.cpp. No other code asks what kind a store is.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <ostream>
#include <set>
#include <span>
#include <string>
#include "config/config.h"
#include "daemon/claims/run_objects.h"
#include "daemon/claims/store_backend.h"
#include "daemon/claims/store_examination.h"
#include "daemon/claims/store_usage.h"
#include "daemon/metrics/disk_space.h"

namespace bellhop {

// inspect: for a command that only reads. The store then writes no marker and no probe, and removes nothing.
// trial: likewise, but it takes uploads as if it had been prepared.
enum class StoreUse { serve, inspect, trial };

// In the reason of a failure, before the name of a proxy that may have caused it.
inline constexpr const char* through_proxy = ", through the proxy ";

struct SweepJob {
  std::optional<uint64_t> older_than_ms;  // unset: the driver's default
  bool dry_run;
  std::ostream& out;
  std::ostream& err;
  bool payloads = false;              // asks for what Traits::sweeps_on_request leaves out otherwise
  std::set<std::string> spared = {};  // the names of spooled messages' payloads, if they cannot be touched
  // Called after each page of a listing, and with an empty text before anything else is printed.
  std::function<void(const std::string& text)> show_progress = [](const std::string&) {};
  std::span<const config::Store> all_stores = {};  // of the configuration
  bool includes_failed = false;                    // in a directory, the payloads of failed messages too
};

// How a service's own rules compare with the store's `retention`.
struct RetentionFinding {
  bool is_warning = false;
  std::string text = {};    // empty: there is nothing to compare
  bool is_unknown = false;  // the rules could not be read
};

// What a probe finds out about a store that carries payloads.
struct ProbeFinding {
  RetentionFinding retention = {};
  std::string refused_removal = {};  // the service's words, and what will not work; empty: it removes objects
};

class StoreDriver {
 public:
  // What is known of a store without opening it.
  struct Traits {
    std::string_view type;                                              // as the configuration names it
    const char* without_retention = "none: bellhop keeps it for ever";  // what `where` says then
    std::optional<uint64_t> retention_ms = {};
    std::string directory = {};      // that must exist on this host; empty: none
    bool needs_scratch = false;      // large payloads pass through scratch files
    TouchPayload touch = {};         // empty: a payload's age cannot be renewed
    bool sweeps_on_request = false;  // only `sweep --payloads` removes old payloads
    ReadDiskSpace disk_space = {};   // empty: it has no disk; outlives the driver
    bool is_probed = false;          // bellhop is not ready until it has written and read a test object
  };

  // `configured` outlives the driver, but need not outlive what the driver opens.
  StoreDriver(const config::Store& configured, Traits store_traits)
      : store(configured), traits(std::move(store_traits)) {}
  virtual ~StoreDriver() = default;

  // Errors name the store: an unknown group, no credentials. A place that is away for now is no error.
  virtual Result<std::unique_ptr<StoreBackend>> open(StoreUse use) const = 0;
  // The settings in one line, for `check`.
  virtual std::string describe() const = 0;
  // If the endpoint seems to name the bucket, which bellhop adds itself: the endpoint without that name.
  // Otherwise empty.
  virtual std::string endpoint_without_bucket() const { return {}; }
  // Blocks. Tries the service behind the store, for `check --stores`. Error: why it cannot be used. Nothing:
  // there is no service.
  virtual std::optional<Result<ProbeFinding>> probe() const { return {}; }
  // Blocks for a bounded time. The further tests of `doctor`. Nothing: there is no service, or it cannot be
  // opened.
  virtual std::optional<StoreExamination> examine(const ExaminationPlan& /*plan*/) const { return {}; }
  // Blocks for a bounded time. Call it before touching Traits::directory. Error: its mount hangs.
  virtual Result<void> check_mount() const { return {}; }
  // Blocks. Error: its directory has no marker, and no start of this bellhop would write one.
  virtual Result<void> check_marker() const { return {}; }
  // Blocks. Makes and marks the directory that a person has just chosen, on whichever disk it is.
  virtual void adopt_directory() const {}
  // Blocks. Why sidecars of different users may not read each other's payloads; empty if nothing says so.
  // `own_key` names an object that this process has written, or is empty. `is_written`: a route stores here.
  virtual std::string sharing_problem(const std::string& /*own_key*/, bool /*is_written*/) const {
    return {};
  }
  // Blocks. Does what `bellhop sweep` does, and returns its exit code.
  virtual int sweep(const SweepJob& job) const = 0;
  // Blocks. Lists the store, and changes nothing. Errors name the store. Nothing: it cannot be listed from
  // here.
  virtual std::optional<Result<StoreUsage>> usage() const { return {}; }
  // Blocks. Lists what the store has of some runs, and changes nothing.
  virtual RunObjects find_runs(const RunSearch& /*search*/) const {
    return {{}, {"it cannot be listed from outside the sidecar"}};
  }
  // Blocks. Erases what find_runs() has found. A dry run only finds out whether the store would keep that all
  // the same. Without objects, it finds out whether the store has kept what was erased earlier.
  virtual RunObjects erase(const std::vector<RunObject>& objects, bool /*dry_run*/,
                           const ShowCount& /*show_count*/) const {
    return {objects, {"nothing can be erased from outside the sidecar"}};
  }

  const config::Store& store;
  const Traits traits;
};

// Never null. The product's table is driver_of().
using DriverTable = std::unique_ptr<StoreDriver> (*)(const config::Store& store);

}  // namespace bellhop

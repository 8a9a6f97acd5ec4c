#include "daemon/claims/memory/memory_driver.h"
#include "daemon/claims/memory/memory_store.h"
#include "daemon/log/log_line.h"

namespace bellhop {

namespace {

// The store as another process sees it: a payload that it lacks is not missing.
class ForeignMemoryStore : public MemoryStore {
  using MemoryStore::MemoryStore;
  std::string out_of_reach() const {
    return "store '" + name() + "' is in the memory of the bellhop that runs, nobody else can look there";
  }
  void fetch_verified(FetchRequest request) override {
    request.answer({nullptr, {FetchFailure::Kind::unavailable, out_of_reach()}});
  }
  void stat_redeemable(const std::string&, std::function<void(ObjectLook)> done) override {
    done({ObjectLook::Kind::unavailable, out_of_reach()});
  }
};

class MemoryDriver : public StoreDriver {
 public:
  using StoreDriver::StoreDriver;

  Result<std::unique_ptr<StoreBackend>> open(StoreUse use) const override {
    if (use == StoreUse::inspect)
      return std::unique_ptr<StoreBackend>(new ForeignMemoryStore(store.name, store.keys));
    log_warn(
        "store is in memory, for trials: its payloads are lost when bellhop ends, and no other bellhop can "
        "read them",
        {{"store", store.name}});
    return std::unique_ptr<StoreBackend>(new MemoryStore(store.name, store.keys));
  }

  std::string describe() const override { return "memory, gone when bellhop ends"; }

  int sweep(const SweepJob& job) const override {
    job.err << "bellhop: store '" << store.name << "' is a memory store, which this command does not sweep\n";
    return 2;
  }
};

}  // namespace

std::unique_ptr<StoreDriver> memory_driver(const config::Store& store) {
  return std::make_unique<MemoryDriver>(store, StoreDriver::Traits{.type = "memory"});
}

}  // namespace bellhop

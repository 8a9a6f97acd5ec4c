// A new kind of store needs a driver and a row in the table; the common code then works with it.
#include "daemon/claims/drivers/driver_table.h"

#include <sstream>

#include "config/load.h"
#include "daemon/app/open_stores.h"
#include "daemon/claims/memory/memory_store.h"
#include "daemon/cli/check.h"
#include "daemon/cli/inspect/claim_report.h"
#include "daemon/cli/sweep.h"
#include "test/unit/daemon/claims/store_fixture.h"

using namespace bellhop;

namespace {

class ToyStore : public MemoryStore {
 public:
  using MemoryStore::MemoryStore;
  std::string locate(const std::string& key) const override { return "toy://" + key; }
  void stat_redeemable(const std::string&, std::function<void(ObjectLook)> done) override {
    done({ObjectLook::Kind::present, {}, 42});
  }
};

class ToyDriver : public StoreDriver {
 public:
  explicit ToyDriver(const config::Store& configured)
      : StoreDriver(configured, {.type = "toy", .without_retention = "until tidied"}) {}
  Result<std::unique_ptr<StoreBackend>> open(StoreUse) const override {
    return std::unique_ptr<StoreBackend>(new ToyStore(store.name));
  }
  std::string describe() const override { return "a box of toys"; }
  int sweep(const SweepJob& job) const override {
    job.out << "tidied what is older than " << job.older_than_ms.value_or(0);
    return 0;
  }
};

// The configuration has no such kind, so the extra row goes by the store's name.
std::unique_ptr<StoreDriver> table_with_toy(const config::Store& store) {
  return store.name == "toys" ? std::make_unique<ToyDriver>(store) : driver_of(store);
}

struct ToyRig {
  ToyRig() {
    std::ofstream(file) << "broker: { url: 'amqp://127.0.0.1:1' }\nstores: { toys: { type: memory } }\n";
    loaded = config::load_file(file);
    REQUIRE(loaded.errors.empty());
  }
  TemporaryDirectory directory;
  std::string file = directory.path() + "/bellhop.yaml";
  config::Loaded loaded;
  std::ostringstream out, err;
};

}  // namespace

TEST_CASE_METHOD(ToyRig, "a new kind of store is opened, and its payloads are hashed for it", "[drivers]") {
  const auto stores = open_stores(loaded.config, nullptr, nullptr, table_with_toy);
  REQUIRE(stores);
  ClaimStore& store = *stores.value()->find("toys");
  CHECK(dynamic_cast<ToyStore*>(&store) != nullptr);
  const Buffer payload = random_bytes(1000);
  PayloadHash hash;
  hash.update(payload);
  CHECK(put_payload(store, payload).value().xxh128 == hash.hex());
}

TEST_CASE_METHOD(ToyRig, "check describes a new kind of store", "[drivers]") {
  CHECK(check(file, {}, out, err, table_with_toy) == 0);
  CHECK_THAT(out.str(), ContainsSubstring("toys: a box of toys"));
}

TEST_CASE_METHOD(ToyRig, "sweep sweeps a new kind of store", "[drivers]") {
  CHECK(sweep(file, "toys", {"2s", false}, out, err, table_with_toy) == 0);
  CHECK(out.str() == "tidied what is older than 2000");
}

TEST_CASE_METHOD(ToyRig, "where finds an object in a new kind of store", "[drivers]") {
  const std::string key = "0f8fad5b-d9cb-469f-a165-70867728950e";
  const auto search = ObjectSearch::open(loaded.config, table_with_toy);
  REQUIRE(search);
  const ClaimReport report{key, search.value()->everywhere(key).at(0), {}, {}};
  CHECK(report.object.look.size_bytes == 42);
  const auto lines = lines_of(report, 0);
  const std::map<std::string, std::string> told(lines.begin(), lines.end());
  CHECK(told.at("store") == "toys (toy)");
  CHECK(told.at("place") == "toy://" + key);
  CHECK(told.at("retention") == "until tidied");
}

#include "daemon/claims/drivers/driver_table.h"
#include "daemon/claims/azure/azure_driver.h"
#include "daemon/claims/filesystem/filesystem_driver.h"
#include "daemon/claims/filesystem/filesystem_store.h"
#include "daemon/claims/gcs/gcs_driver.h"
#include "daemon/claims/memory/memory_driver.h"
#include "daemon/claims/s3/s3_driver.h"

namespace bellhop {

namespace {

// A row for each alternative of config::Store::kind. There is no default: a missing row does not compile.
struct DriverRows {
  const config::Store& store;
  auto operator()(const config::FilesystemStore& kind) const { return filesystem_driver(store, kind); }
  auto operator()(const config::MemoryStore&) const { return memory_driver(store); }
  auto operator()(const config::S3Store& kind) const { return s3_driver(store, kind); }
  auto operator()(const config::GcsStore& kind) const { return gcs_driver(store, kind); }
  auto operator()(const config::AzureStore& kind) const { return azure_driver(store, kind); }
};

}  // namespace

std::unique_ptr<StoreDriver> driver_of(const config::Store& store) {
  return std::visit(DriverRows{store}, store.kind);
}

std::shared_ptr<StoreBackend> make_private_store(const std::string& name, const std::string& directory) {
  StorePlace place;
  place.name = name;
  place.path = directory;
  place.mode = 0600;
  place.marker_required = place.makes_marker = false;
  return std::make_shared<FilesystemStore>(std::move(place), proto::KeyRule::issued, std::nullopt);
}

}  // namespace bellhop

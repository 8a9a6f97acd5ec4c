// The table of store drivers: the only code outside config/ that knows every kind of store.
#pragma once

#include <memory>
#include "daemon/claims/store_driver.h"

namespace bellhop {

std::unique_ptr<StoreDriver> driver_of(const config::Store& store);

// A store on a directory that only this process uses. It has no marker, no id and no retention.
std::shared_ptr<StoreBackend> make_private_store(const std::string& name, const std::string& directory);

}  // namespace bellhop

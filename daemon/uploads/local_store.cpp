#include "daemon/uploads/local_store.h"

#include "daemon/claims/drivers/driver_table.h"

namespace bellhop {

// No configured store can have this name.
std::shared_ptr<StoreBackend> make_local_store(const std::string& folder) {
  return make_private_store("(spool)", folder);
}

}  // namespace bellhop

#include "daemon/uploads/local_store.h"

#include "daemon/claims/drivers/driver_table.h"
#include "daemon/spool/payload_folder.h"

namespace bellhop {

// No configured store can have this name.
std::shared_ptr<StoreBackend> make_local_store(const std::string& spool_path) {
  return make_private_store("(spool)", PayloadFolder(spool_path).path());
}

}  // namespace bellhop

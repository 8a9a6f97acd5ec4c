// The store of the local payloads: a filesystem store on the spool's PayloadFolder. It is none of the
// configuration's stores, so no delivery is ever fetched from it.
#pragma once

#include <memory>
#include <string>

#include "daemon/claims/store_backend.h"

namespace bellhop {

// Touches no file, and starts no thread before its first transfer.
std::shared_ptr<StoreBackend> make_local_store(const std::string& folder);

}  // namespace bellhop

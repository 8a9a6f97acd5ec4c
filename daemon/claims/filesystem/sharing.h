// Whether sidecars of different users can read each other's payloads in one directory. For `doctor`.
#pragma once

#include "daemon/claims/filesystem/store_directory.h"

namespace bellhop {

// Blocks. See StoreDriver::sharing_problem.
std::string find_sharing_problem(const StorePlace& place, const std::string& own_key, bool is_written);

}  // namespace bellhop

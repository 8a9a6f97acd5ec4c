// A set-aside message stays until a person acts, so its payload must outlast the store's retention.
#pragma once

#include <atomic>

#include "config/config.h"
#include "daemon/spool/disk_spool.h"

namespace bellhop {

// Gives the payloads of set-aside claims today's date, in filesystem stores with a retention. Logs what
// fails. Waits for the spool and the stores; ends early once `stop` is true.
void keep_claims_alive(DiskSpool& spool, const config::Config& config, const std::atomic<bool>& stop);

}  // namespace bellhop

// Opens a spool that no bellhop has open, for a one-off command.
#pragma once

#include <memory>

#include "daemon/spool/disk/disk_spool.h"

namespace bellhop {

// Turns the log off. If root calls it, the spool's new files belong to the sidecar's user.
Result<std::unique_ptr<DiskSpool>> open_spool_at_rest(const config::Spool& config);

}  // namespace bellhop

// The part of `bellhop doctor` that asks whether the spool can take what its configuration promises.
#pragma once

#include <string>

#include "config/config.h"
#include "daemon/cli/doctor/findings.h"

namespace bellhop {

// Warns of a disk that is too small for spool.max_bytes, and of what a running bellhop says about its spool.
// `folder` is spool.path, or the folder above while that is missing. A disk that takes no
// local payload is a failure. True: it has reported something.
bool warn_of_spool_room(const config::Config& config, const std::string& folder, Findings& findings);

}  // namespace bellhop

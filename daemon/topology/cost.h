// The most connections and queues that a configuration takes at a broker (docs/install.md, "Sizing"). Pure.
#pragma once

#include <string>
#include <vector>

#include "config/config.h"

namespace bellhop {

// Lines for `check`. The numbers are for one sidecar and one virtual host.
std::vector<std::string> broker_cost_lines(const config::Config& config);

}  // namespace bellhop

// `bellhop fleet` alone: a virtual host's sidecars, the consumers without one, the kept queues that hold
// messages, and the bindings that an external topology lacks.
#pragma once

#include <ostream>

#include "config/config.h"
#include "daemon/cli/fleet/vhost_view.h"

namespace bellhop {

// Returns the exit code, which is 1 if a binding is missing.
int print_fleet_listing(const config::Config& config, const VhostView& view, bool as_json, std::ostream& out);

}  // namespace bellhop

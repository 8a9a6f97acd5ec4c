// Gives the sidecar's broker connections their client property (broker/sidecar_info.h).
#pragma once

#include "daemon/proxy/context/snapshot.h"

namespace bellhop {

// Connections that begin from now on describe this snapshot. It is not kept alive.
void announce_sidecar(const Snapshot& snapshot);

}  // namespace bellhop

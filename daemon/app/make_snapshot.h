// Makes what a configuration needs while it is in use.
#pragma once

#include <memory>

#include "daemon/metrics/meter.h"
#include "daemon/proxy/context/snapshot.h"
#include "proto/result.h"

namespace bellhop {

// `before` is the snapshot in use, null at the start; stores whose settings are the same are its own. Blocks
// as long as a store's place does. Error: what cannot be had, as open_stores() and TlsContext::open() say it.
Result<std::shared_ptr<const Snapshot>> make_snapshot(std::shared_ptr<const config::Config> config,
                                                      Meter& meter, const Snapshot* before);

}  // namespace bellhop

// `bellhop replay --parked`: replays one parked queue after another (docs/on-call.md). AMQP cannot list
// queues, so it takes those beside the queues that the configuration names, and those to which the running
// sidecar has sent a message. It leaves out what the configuration's `role` may not read.
//
// --limit and --rate hold for all queues together. A queue that fails does not stop the others.
#pragma once

#include "daemon/cli/inspect/replay.h"

namespace bellhop {

// As replay().
int replay_parked(const config::Source& source, const ReplayOptions& options, std::ostream& out,
                  std::ostream& err, std::ostream* progress);

}  // namespace bellhop

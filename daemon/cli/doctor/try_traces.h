// Asks the collector of `traces` whether it takes OTLP, with a request that has no span.
#pragma once

#include "config/config.h"
#include "daemon/cli/doctor/findings.h"

namespace bellhop {

void try_traces(const config::Traces& traces, Findings& findings);

}  // namespace bellhop

// The part of `bellhop doctor` that holds claim_check.inline_fallback against a node's max_message_size.
#pragma once

#include "config/config.h"
#include "daemon/broker/broker_client.h"
#include "daemon/cli/doctor/findings.h"

namespace bellhop {

// Blocking. Publishes the largest body that may fall back, to no queue. It needs no permission. An alarm ends
// the connection, so call it last.
void try_fallback(const config::Config& config, BrokerClient& connection, Findings& findings);

}  // namespace bellhop

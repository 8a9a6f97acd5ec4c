// What bellhop declared around a queue that is gone: wait queues, their exchanges, the return exchange, and
// the dead-letter and parked queues. bellhop deletes none of them.
#pragma once

#include "config/config.h"
#include "daemon/broker/broker_client.h"
#include "daemon/cli/doctor/findings.h"

namespace bellhop {

// AMQP cannot list queues. So it looks at those that the file names, and at those whose dead letters or
// parked messages the file's running bellhop knows of. Waits.
void find_leftovers(const config::Config& config, BrokerClient& connection, Findings& findings);

}  // namespace bellhop

// The most connections and queues that a configuration takes at a broker (docs/install.md, "Sizing"). Pure.
//
// In each virtual host, a sidecar opens these connections:
// 1. Each AMQP client connection has one. It has a second one while bellhop publishes on its behalf, except
//    with AMQP 1.0. HTTP publishes count as one client, and so do each large one and each queue's receives.
// 2. One tests the login and declares queues, if the configuration has the broker's credentials. It stays
//    open if bellhop declares pipelines.
// 3. One records the events of runs if a pipeline has `track: true`, until a minute after the last event.
// 4. One counts the messages in queues, and one reads runs, while somebody uses `status` or the status page.
// 5. One forwards the messages of the spooling routes while there are any. With `spool.when: always`, it
// stays
//    open. Another forwards the guests.
//
// Each step has its own queue, a .dlq, a .parked, and one for each retry delay. With `topology: external`, it
// also has a lock queue.
#pragma once

#include <string>
#include <vector>

#include "config/config.h"

namespace bellhop {

// Lines for `check`. The numbers are for one sidecar and one virtual host.
std::vector<std::string> broker_cost_lines(const config::Config& config);

}  // namespace bellhop

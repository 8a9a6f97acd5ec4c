// Chooses the exchange by which a session's parks and dead letters reach their queue.
#pragma once

#include "config/config.h"
#include "daemon/broker/private_channel.h"

namespace bellhop {

// With an external topology, a publish to a dead-letter or parked queue goes through that queue's own
// exchange, and declares nothing. Any other item stays as it is.
void address_kept_queue(PrivateChannel::Item& item, const config::Broker& broker);

}  // namespace bellhop

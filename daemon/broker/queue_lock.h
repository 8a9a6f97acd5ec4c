// Lets commands take turns on a queue, since one cannot see the messages that another holds. The lock is an
// empty exclusive queue, which the broker deletes with its connection.
#pragma once

#include <string>

#include "daemon/broker/broker_client.h"

namespace bellhop {

// not_permitted: nobody has the lock, and this user may not declare it.
enum class QueueLock { taken, in_use, not_permitted };

// Does not wait for the lock. An error: the connection is lost.
Result<QueueLock> try_lock_queue(BrokerClient& connection, const std::string& queue);

}  // namespace bellhop

// Finds the waits for the broker or a store that show in a channel's own state. One thread (the session's).
#pragma once

#include "daemon/proxy/channel/channel.h"
#include "daemon/proxy/context/wait_account.h"

namespace bellhop {

// Uploads and held deliveries, each with the messages behind it, and inputs whose reply a store has refused.
void add_store_waits(WaitAccount& account, const Channel& channel);
// Confirms, gets and commits. Precondition: the broker is being read. Else it may have answered already.
void add_broker_waits(WaitAccount& account, const Channel& channel);

}  // namespace bellhop

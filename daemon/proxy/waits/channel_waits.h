// Names the waits that show in a channel's own state, and adds those for the broker or a store to the
// WaitAccount. One thread (the session's).
//
// A wait for a commit, for a declaration, or for the broker to read a socket is noticed up to 5 s late. An
// unread socket is listed as one waiting publish.
#pragma once

#include "daemon/proxy/channel/channel.h"
#include "daemon/proxy/context/wait_account.h"

namespace bellhop {

// What the channel's job still needs from its client, its store or the disk.
WaitReason wait_of(const Channel& channel, const PublishJob& job);

// Uploads and held deliveries, each with the messages behind it, and inputs whose reply a store has refused.
void add_store_waits(WaitAccount& account, const Channel& channel);
// Confirms, gets and commits. Precondition: the broker is being read. Else it may have answered already.
void add_broker_waits(WaitAccount& account, const Channel& channel);

}  // namespace bellhop

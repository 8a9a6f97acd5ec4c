// The invariants of a channel's state, as assertions of development builds (log/dev_assert.h). Two more
// stand where they apply: ConfirmWindow asserts that a publish gets no second outcome, and ProxyAcks that
// bellhop settles only a tag that it owns. One thread (the session's).
#pragma once

#include "daemon/proxy/channel/channels.h"

namespace bellhop {

// The publishes in the channel's queue, and one whose first frames have come and that has no entry there yet.
size_t count_waiting_publishes(const Channel& channel);

// A job's kind agrees with the members that are set.
void assert_job(const PublishJob& job);
// The publishes that were read equal those that were sent, refused, dropped or taken, or that still wait.
void assert_ledger(const Channel& channel);
// Each channel is in every group that its state calls for (channels.h). A channel with work would hang if it
// were not active. A development build also checks this at each tick, for the protocols without stories.
void assert_groups(const Channels& channels);
// All three for every job and channel, and the owner of each input's tag. It walks the whole state, so only
// the seeded stories call it, after each turn.
void assert_channels(const Channels& channels);

}  // namespace bellhop

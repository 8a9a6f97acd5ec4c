// A seeded story of a sidecar with a spool. Services publish, declare and consume while the broker and the
// spool's disk fail. Afterwards each message is where its outcome says, and nothing waits.
//
//   service.h ─► the product's sessions ─┬─► the model broker, with topology.h ─► ledger.h
//                                        └─► memory_spool.h ─► forwarder.h ───────────┘
#pragma once

#include "test/unit/daemon/proxy/stories/story.h"

namespace bellhop::test::model {

inline constexpr uint64_t standby_range_first_seed = 30'000'001;
// These have `spool.when: always`, and a few traits of their own.
inline constexpr uint64_t always_range_first_seed = 40'000'001;
// These are about publishes without confirms on routes that do not spool, in either mode.
inline constexpr uint64_t guests_range_first_seed = 90'000'001;

// Like play_story().
PlayedStory play_standby_story(uint64_t seed, const StoryOptions& options);

}  // namespace bellhop::test::model

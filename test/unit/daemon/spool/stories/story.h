// A seeded story of forwarding. Services publish into a spool, and some of them make mistakes. Links break,
// uploads fail, and bellhop is killed. The ledger checks what becomes of each message.
//
//   story.cpp ─► memory_lane.h ─► process.h: the product's RouteUploads ─► bucket.h
//       │                         and its LaneSender ─► the model broker, with exchanges.h ─► ledger.h
//       └─ while the lane is not in use ────────────────────────────────────────┘
#pragma once

#include "test/unit/daemon/proxy/stories/story.h"

namespace bellhop::test::model {

inline constexpr uint64_t forwarding_range_first_seed = 50'000'001;

// Like play_story().
PlayedStory play_forwarding_story(uint64_t seed, const StoryOptions& options);

}  // namespace bellhop::test::model

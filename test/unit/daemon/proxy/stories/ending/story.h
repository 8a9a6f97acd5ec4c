// A seeded story of how one consumer's connection ends. It has one sidecar and one connection, so it is
// short, and its checks can say for each delivery when it was due.
//
//   story.cpp ─► the model broker ─► the product's session ─► consumer.h
//                       └──────────────► deliveries.h ◄───────────┘
#pragma once

#include "test/unit/daemon/proxy/stories/story.h"

namespace bellhop::test::model {

inline constexpr uint64_t ending_range_first_seed = 60'000'001;
// From here on, the consumer cancels its feed before it closes.
inline constexpr uint64_t cancel_range_first_seed = 65'000'001;

// Like play_story().
PlayedStory play_ending_story(uint64_t seed, const StoryOptions& options);

}  // namespace bellhop::test::model

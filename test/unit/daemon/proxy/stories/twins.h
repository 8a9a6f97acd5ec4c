// A seeded story of the pages of one run at a step with `fails_to`. The pages have one message id and one
// body, and may differ only in a header or a property. Exactly those whose copy the worker sends must fail.
// The rules are those of daemon/proxy/match/failure_copies.h.
#pragma once

#include "test/unit/daemon/proxy/stories/story.h"

namespace bellhop::test::model {

inline constexpr uint64_t twins_range_first_seed = 70'000'001;

// Like play_story().
PlayedStory play_twins_story(uint64_t seed, const StoryOptions& options);

}  // namespace bellhop::test::model

// A seeded story of a no_ack consumer that ends in front of a backlog, while the broker refuses its parks.
// The rules are 19, 22 and 23 of daemon/proxy/end/end_rules.h, and those of proxy/deliver/undeliverable.h.
#pragma once

#include "test/unit/daemon/proxy/stories/story.h"

namespace bellhop::test::model {

inline constexpr uint64_t refused_parks_range_first_seed = 67'000'001;

// Like play_story().
PlayedStory play_refused_parks_story(uint64_t seed, const StoryOptions& options);

}  // namespace bellhop::test::model

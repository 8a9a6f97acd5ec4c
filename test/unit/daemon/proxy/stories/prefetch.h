// A seeded story of a worker that does one job at a time, and may prefetch more than it can finish within the
// broker's consumer timeout. Only a job that hangs may lose an attempt to that timeout, and it must lose all.
// The rule is 6 of daemon/proxy/settle/lost_workers.h. The model's timeout closes the channel, as RabbitMQ's
// does before 4.3.
#pragma once

#include "test/unit/daemon/proxy/stories/story.h"

namespace bellhop::test::model {

inline constexpr uint64_t prefetch_range_first_seed = 80'000'001;

// Like play_story().
PlayedStory play_prefetch_story(uint64_t seed, const StoryOptions& options);

}  // namespace bellhop::test::model

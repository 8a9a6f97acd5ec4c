// The ranges of seeds. Each ends where the next one begins.
#pragma once

#include <array>

#include "test/unit/daemon/proxy/stories/ending/story.h"
#include "test/unit/daemon/proxy/stories/prefetch.h"
#include "test/unit/daemon/proxy/stories/refused_parks.h"
#include "test/unit/daemon/proxy/stories/standby/story.h"
#include "test/unit/daemon/proxy/stories/twins.h"
#include "test/unit/daemon/spool/stories/story.h"

namespace bellhop::test::model {

struct Range {
  uint64_t first_seed;
  uint64_t percent;  // of the N in BELLHOP_TEST_STORIES=N
  PlayedStory (*play)(uint64_t seed, const StoryOptions& options);
};

// A story of a later range takes longer, so the percentages need not add up to 100. Choose them by CI's time.
inline constexpr std::array ranges{
    Range{1, 30, play_story},
    Range{second_range_first_seed, 12, play_story},
    Range{third_range_first_seed, 18, play_story},
    Range{standby_range_first_seed, 17, play_standby_story},
    Range{always_range_first_seed, 8, play_standby_story},
    Range{forwarding_range_first_seed, 10, play_forwarding_story},
    Range{ending_range_first_seed, 20, play_ending_story},
    Range{cancel_range_first_seed, 1, play_ending_story},
    Range{refused_parks_range_first_seed, 4, play_refused_parks_story},
    Range{twins_range_first_seed, 2, play_twins_story},
    Range{prefetch_range_first_seed, 2, play_prefetch_story},
    Range{guests_range_first_seed, 6, play_standby_story},
};

inline const Range& range_of(uint64_t seed) {
  const Range* found = ranges.data();
  for (const Range& each : ranges) found = each.first_seed <= seed ? &each : found;
  return *found;
}

}  // namespace bellhop::test::model

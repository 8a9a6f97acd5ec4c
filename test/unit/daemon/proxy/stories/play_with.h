// What all kinds of story do with their StoryOptions.
#pragma once

#include "test/unit/daemon/proxy/model_clock.h"
#include "test/unit/daemon/proxy/stories/story.h"

namespace bellhop::test::model {

// The story has chosen its traits. `play` gives its fault.
inline PlayedStory play_with(const StoryOptions& options, Clock& clock,
                             const std::set<std::string_view>& trait_names,
                             const std::function<std::string()>& play) {
  for (const std::string_view name : trait_names) {
    for (const std::string& text : options.without) {
      if (name.find(text) != std::string_view::npos) return {};
    }
  }
  clock.wants_frames = options.makes_digest || options.records_frames;
  clock.records_frames = options.records_frames;
  if (options.records_frames) clock.lines_max = 5000;
  std::string fault = play();
  return {std::move(fault), clock.record, clock.digest, trait_names, clock.excuses_used};
}

}  // namespace bellhop::test::model

// Tells a last step without `advance`, which behaves like `publish`, from a step whose file asks for that.
// Only the worker of the second kind ends runs on purpose.
#pragma once

#include <optional>
#include <string_view>

#include "config/config.h"

namespace bellhop::config {

// The step's own key, else its pipeline's; an undo step has that of its step. Nothing: neither is written.
inline std::optional<Advance> written_advance(const Pipeline& pipeline, std::string_view step) {
  for (size_t i = 0; i < pipeline.step_options.size(); ++i) {
    const std::string* const undo_step = pipeline.undo_step_of(pipeline.steps[i]);
    if (pipeline.steps[i] == step || (undo_step != nullptr && *undo_step == step))
      return pipeline.step_options[i].advance;
  }
  return std::nullopt;
}

}  // namespace bellhop::config

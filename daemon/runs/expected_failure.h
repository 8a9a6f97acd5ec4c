// Decides whether a run has failed for good at a given step, for `bellhop runs --expect-failure`. Pure.
#pragma once

#include <optional>
#include <string>

#include "daemon/runs/run_history.h"

namespace bellhop {

struct TrialResult {
  bool is_expected = false;
  std::string text;             // a sentence about the run; not escaped
  bool is_provisional = false;  // it holds only if nothing else happens
};

// Returns nothing while later events can still decide. `step` may be an undo step.
std::optional<TrialResult> check_expected_failure(const RunHistory& history, const std::string& step);

}  // namespace bellhop

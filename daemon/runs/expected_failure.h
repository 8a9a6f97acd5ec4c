// Decides whether a run has failed for good at a given step, or has finished, for `bellhop runs
// --expect-failure` and `--expect-success`. Pure.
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
// Likewise. Only a run that has passed its last step has succeeded.
std::optional<TrialResult> check_expected_success(const RunHistory& history);

}  // namespace bellhop

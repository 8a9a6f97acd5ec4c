// Where a run is now, in a sentence, and the command that helps. Neither holds a failure's text. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "daemon/broker/existing.h"
#include "daemon/runs/run_history.h"

namespace bellhop {

struct RunAdvice {
  std::string now;
  std::string command;  // for a shell; empty: there is nothing to do
};

// `counts`: of the run's queue, if the broker was asked.
RunAdvice advice_for(const RunSummary& run, int64_t now_ms, std::optional<QueueCounts> counts = {});

}  // namespace bellhop

// Runs as `bellhop runs --json` prints them, and as the page gets them. Without `with_texts` they have
// neither the reasons of failures nor message ids. Pure.
#pragma once

#include <nlohmann/json.hpp>

#include "daemon/runs/run_queries.h"

namespace bellhop {

nlohmann::ordered_json to_json(const RunSummary& run, bool with_texts);
// The summary, `now`, `command`, `clock_skew_ms` and `events`. `counts`: FoundRun's.
nlohmann::ordered_json to_json(const RunHistory& history, bool with_texts,
                               std::optional<QueueCounts> counts = {});

// bellhop's own run ids are UUIDs. Any other is a header's text.
bool is_own_run_id(const std::string& run);

}  // namespace bellhop

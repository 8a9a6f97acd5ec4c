// Runs as a person reads them: a row of the list, and the timeline. All that came from the stream is escaped.
// Pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "daemon/base/text_table.h"
#include "daemon/runs/run_advice.h"
#include "daemon/runs/run_queries.h"

namespace bellhop {

TableRow run_list_head();
TableRow run_list_row(const RunSummary& run, int64_t now_ms);
// "5,000 runs: 4,990 finished, 10 parked"
std::string run_totals(const RunList& list);

std::string timeline_text(const RunHistory& history, const RunAdvice& advice);

}  // namespace bellhop

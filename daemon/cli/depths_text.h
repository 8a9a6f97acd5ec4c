// What depths/depths_json.h writes, for a terminal. Other JSON throws nlohmann's exceptions.
#pragma once

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "daemon/base/text_table.h"

namespace bellhop {

// A table for each pipeline, and one of the other queues; each begins with an empty line.
std::string depths_tables(const nlohmann::ordered_json& depths);

// Adds the column "oldest unsettled" to a table of steps if any has such a delivery. `ages_ms` belong to the
// rows below the headings, in their order. The last `notes` cells of each row stay the last.
void add_unsettled_column(std::vector<TableRow>& rows, const std::vector<uint64_t>& ages_ms, size_t notes);

}  // namespace bellhop

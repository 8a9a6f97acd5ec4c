// The list of problem_list.h, for a terminal. It knows no kind, so it also prints those of a newer daemon.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

namespace bellhop {

// A line for each problem, with its details below. Throws nlohmann's exceptions for other JSON.
std::string problems_text(const nlohmann::ordered_json& problems);

}  // namespace bellhop

// Finds the routes that no publish can reach, because earlier ones take all that they match. Pure.
#pragma once

#include <map>
#include <set>
#include <string>

#include "config/config.h"

namespace bellhop::config {

// By the index of each such route, the names of those that take its publishes. It never names a route that
// can be reached. It may miss one whose key has many `#`. Precondition: `config` was loaded without errors.
std::map<size_t, std::set<std::string>> covered_routes(const Config& config);

}  // namespace bellhop::config

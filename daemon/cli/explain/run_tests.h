// `bellhop check --tests FILE` compares the ways of publishes with what a file expects.
#pragma once

#include <ostream>

#include "config/config.h"
#include "config/source.h"

namespace bellhop {

// Prints a line for each difference, and a count. Returns 0, 1 if a case failed, or 2 if the file is wrong.
int run_route_tests(const config::Source& tests, const config::Config& config, std::ostream& out,
                    std::ostream& err);

}  // namespace bellhop

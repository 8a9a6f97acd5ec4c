// `bellhop check --tests FILE` compares the ways of publishes with what a file expects.
#pragma once

#include <ostream>

#include "config/config.h"
#include "config/source.h"

namespace bellhop {

// Prints a line for each difference, and a count. Returns 0, 1 if a case failed, or 2 if the file is wrong.
// If `is_strict`, a warning about it gives 1 too. `config` was loaded with `tests.leniency`.
int run_route_tests(const config::Source& tests, const config::Config& config, bool is_strict,
                    std::ostream& out, std::ostream& err);

}  // namespace bellhop

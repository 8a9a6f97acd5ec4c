// `bellhop check FILE` says in words what a configuration file means. It connects to nothing, unless it is
// told to look at the broker (check_broker.h) or the stores (check_stores.h).
#pragma once

#include <optional>
#include <ostream>
#include <vector>

#include "config/source.h"
#include "daemon/claims/drivers/driver_table.h"

namespace bellhop {

struct CheckOptions {
  bool at_broker = false;  // compares the broker with what bellhop would declare
  bool is_strict = false;  // a warning, or a change that could strand runs, is a failure
  // Each of these takes the place of the description.
  bool as_graph = false;
  std::vector<config::Source> tests = {};
  std::optional<config::Source> against = {};
};

// Prints to `out` what the file means, with defaults and inherited values filled in, and returns 0, or 1 if
// what `options` ask for fails. Or prints every error to `err`, one a line, and returns 2. It prints no
// password, and no value of an added header, which may come from a secret.
int check(const config::Source& source, const CheckOptions& options, std::ostream& out, std::ostream& err,
          DriverTable drivers = driver_of);

}  // namespace bellhop

// `bellhop topology FILE...` prints what the files need at a broker, or the permissions of their roles. It
// connects to nothing.
#pragma once

#include <optional>
#include <ostream>
#include <string>

#include "config/source.h"
#include "daemon/cli/report.h"

namespace bellhop {

struct TopologyOptions {
  std::optional<std::string> vhost;
  std::optional<std::string> cluster;  // set: as the topology operator's resources
  bool permissions = false, json = false;
};

// Returns the exit code. What the output leaves to the operator goes to `err`.
int print_topology(const std::vector<config::Source>& sources, const TopologyOptions& options,
                   std::ostream& out, std::ostream& err);

// For `check --against`. Returns whether the change has to wait for an import or a permission.
bool print_added_topology(const config::Config& before, const config::Config& after, Report& report);

}  // namespace bellhop

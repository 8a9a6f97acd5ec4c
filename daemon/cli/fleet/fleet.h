// `bellhop fleet` says who is connected to a virtual host, and who could read this file's claims
// (docs/fleet.md).
//
//   management.h ─► VhostView ─► reach.h ─► readers.h ─► a verdict for each queue
//                       └──────► listing.h
#pragma once

#include <optional>
#include <ostream>
#include <string>
#include <vector>

#include "config/source.h"

namespace bellhop {

struct FleetOptions {
  std::string management, vhost;
  std::optional<std::string> key;
  std::vector<std::string> exchanges, queues, trusted, trusted_patterns;
  bool json = false;

  bool judges() const { return !exchanges.empty() || !queues.empty(); }
};

// Returns the exit code. `source` may be null unless options.judges().
int show_fleet(const config::Source* source, const FleetOptions& options, std::ostream& out,
               std::ostream& err);

}  // namespace bellhop

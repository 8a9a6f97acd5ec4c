// `bellhop erase ID...`: removes the payloads and the failed messages of runs (docs/security.md, "Erasing a
// payload"). It keeps no state, so it can be killed and run again.
#pragma once

#include <istream>
#include <ostream>
#include <string>
#include <vector>

#include "config/source.h"

namespace bellhop {

struct EraseOptions {
  std::vector<std::string> ids;  // `-` stands for the lines of `in`
  std::string vhost;
  bool all = false, force = false, yes = false, dry_run = false, json = false;
  bool has_terminal = false;         // a person can answer on `in`
  std::ostream* progress = nullptr;  // a terminal; may be null
};

// Returns the exit code: 0 nothing of these ids is left; 1 something may stay, or
// the answer was no; 2 wrong usage or configuration.
int erase_runs(const config::Source& source, const EraseOptions& options, std::istream& in, std::ostream& out,
               std::ostream& err);

}  // namespace bellhop

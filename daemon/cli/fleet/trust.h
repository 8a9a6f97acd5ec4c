// The queues that --trust and --trust-matching vouch for.
#pragma once

#include <regex.h>

#include <memory>

#include "daemon/cli/fleet/fleet.h"
#include "proto/result.h"

namespace bellhop {

struct TrustRule {
  std::string text;
  std::shared_ptr<regex_t> pattern;  // null: `text` is a queue's name

  bool covers(const std::string& queue) const;
};

// Errors: a pattern is empty, or is no POSIX extended regular expression.
Result<std::vector<TrustRule>> trust_rules(const FleetOptions& options);

}  // namespace bellhop

// `bellhop discard QUEUE`: takes the selected messages off a queue for good. Their payloads are left to
// retention, since other messages may name them.
#pragma once

#include <istream>
#include <optional>
#include <ostream>
#include <string>

#include "config/source.h"
#include "daemon/cli/inspect/queue_visit.h"

namespace bellhop {

struct DiscardOptions {
  VisitOptions visit;                   // a count of 0 is no limit
  std::optional<std::string> save_dir;  // each message is durable there before it goes
  bool all = false, yes = false, dry_run = false, json = false;
};

// `terminal` is where a person answers; null: there is none. Returns the exit code: 0 every selected message
// is gone, 1 one stays, the answer was no, or something went wrong, 2 wrong usage or configuration.
int discard(const config::Source& source, const DiscardOptions& options, std::istream* terminal,
            std::ostream& out, std::ostream& err);

}  // namespace bellhop

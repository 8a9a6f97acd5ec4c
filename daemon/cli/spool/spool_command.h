// `bellhop spool list|show|retry|drop|export` (docs/spool.md, "Commands").
#pragma once

#include <cstdint>
#include <iosfwd>
#include <optional>
#include <string>

#include "config/source.h"

namespace bellhop {

struct SpoolOptions {
  std::string action;
  std::optional<uint64_t> id;
  bool is_id_given = false;  // also by an empty word, which leaves `id` unset
  std::optional<std::string> vhost;
  bool waiting = false, set_aside = false;  // neither: both
  std::string to;                           // export's folder
  std::string save;                         // show's folder; empty: it saves nothing
  uint64_t limit = 0;                       // of list and export; 0: none
  bool json = false;
};

// A running bellhop lists, retries and drops even if the configuration has errors.
// Exit codes: 0 done, 1 not or not all of it, 2 wrong usage or configuration.
int spool_command(const config::Source& source, const SpoolOptions& options, std::ostream& out,
                  std::ostream& err);

}  // namespace bellhop

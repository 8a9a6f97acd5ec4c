// `bellhop pipelines`: what waits at each step, asked of the broker. It needs no running bellhop, but adds
// what one knows of its own workers.
#pragma once

#include <ostream>
#include <string>

#include "config/source.h"

namespace bellhop {

struct PipelinesOptions {
  std::string pipeline;      // empty: all, and the queues that `queues` names
  std::string vhost;         // empty: the configuration's
  std::string admin_socket;  // empty: none is known
  bool json = false, watch = false;
};

// Returns the exit code, which does not depend on what it finds.
int show_pipelines(const config::Source& source, const PipelinesOptions& options, std::ostream& out,
                   std::ostream& err);

}  // namespace bellhop

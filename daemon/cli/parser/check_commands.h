// The options of `check`, `explain` and `topology`, the commands that only read the configuration.
#pragma once

#include "daemon/cli/parser/commands.h"

namespace bellhop {

void add_check(Commands& commands);
void add_explain(Commands& commands);
void add_topology(Commands& commands);

}  // namespace bellhop

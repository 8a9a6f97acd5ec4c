// The options of `check` and `explain`, the commands that only read the configuration.
#pragma once

#include "daemon/cli/parser/commands.h"

namespace bellhop {

void add_check(Commands& commands);
void add_explain(Commands& commands);

}  // namespace bellhop

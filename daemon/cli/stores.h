// `bellhop stores` shows what each store holds, how long it keeps it, and how much room is left.
#pragma once

#include <ostream>
#include <string>
#include "config/source.h"

namespace bellhop {

// Blocking; changes nothing. `only`: one store's name, or empty for all. Returns the exit code: 0; 1 when a
// store could not be listed; 2 for a wrong configuration or an unknown store.
int show_stores(const config::Source& source, const std::string& only, bool as_json, std::ostream& out,
                std::ostream& err);

}  // namespace bellhop

// Turns YAML text into a Config. Exceptions of yaml-cpp stop here.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "config/config.h"
#include "config/origins.h"
#include "config/problems.h"

namespace bellhop::config {

struct Loaded {
  Config config;  // meaningful when errors is empty
  // `file:line:column: key: what is wrong, what is allowed`, in the file's order.
  std::vector<std::string> errors;
  std::vector<std::string> warnings;  // likewise: what is allowed, but hardly meant
  // All errors are about files that are not there or cannot be read. A restart may help.
  bool lacks_only_files = false;
  // The files that were read, or should have been: the configuration, its includes, ${file:...} and PEM
  // files.
  std::vector<std::string> files;
  std::vector<std::string> unchecked;  // like the errors: the values that Leniency::no_secrets let pass
  UncheckedKeys unchecked_keys;
  Origins origins;
};

Loaded load_file(const std::string& path, Leniency leniency = {});
// Errors name the file as `name`.
Loaded load_text(std::string_view yaml, const std::string& name, Leniency leniency = {});

// After `read` has taken `yaml` and reported to `problems`: warns of lookalikes (lookalikes.h). If the errors
// change once they are replaced, they would only mislead, so the lookalikes are reported instead.
void explain_lookalikes(std::string_view yaml, Problems& problems,
                        const std::function<void(std::string_view, Problems&)>& read);

}  // namespace bellhop::config

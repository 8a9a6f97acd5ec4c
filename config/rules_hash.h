// A short hash of what a pipeline's sidecars must agree on, for `status` and the metrics.
#pragma once

#include <string>
#include "config/config.h"

namespace bellhop::config {

// Eight hexadecimal digits, from the rules that apply to its steps however the file spells them. `declare` is
// left out, since one sidecar may declare for all.
std::string rules_hash(const Pipeline& pipeline, const Config& config);

}  // namespace bellhop::config

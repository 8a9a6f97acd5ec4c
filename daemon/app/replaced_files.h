// Finds configuration files that are mounted alone, and have been replaced outside the mount. Such a mount
// keeps the old file, so a reload reads that again.
#pragma once

#include <string>
#include <vector>

namespace bellhop {

// Blocks as long as the files do. Returns a warning for each of them that is the root of a mount, and has no
// link left. A ConfigMap's swap of links causes none, because its files are in a mounted folder.
std::vector<std::string> replaced_file_warnings(const std::vector<std::string>& files);

}  // namespace bellhop

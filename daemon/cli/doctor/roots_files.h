// Finds files in a store's folder that a bellhop has left there while it ran as root.
#pragma once

#include <string>

namespace bellhop {

struct RootsFiles {
  std::string remedy;      // empty: the sample has no file of root's
  std::string unreadable;  // names one such file; empty: all can be read
};

// Blocks. Samples the folder, as this user. If this user is root, the folder's owner is tried instead.
RootsFiles find_roots_files(const std::string& folder);

}  // namespace bellhop

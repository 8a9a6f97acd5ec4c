// The project's version. The build writes the other half (daemon/CMakeLists.txt), so a new version compiles
// only that file.
#pragma once

namespace bellhop {

// As in `0.6.0`.
const char* version_number();

}  // namespace bellhop

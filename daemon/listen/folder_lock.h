// The lock under which a listener looks at its socket's place and takes it: of two processes that find one
// stale socket, the second would else remove what the first has just bound, and both would run.
//
// It is flock(2) on the folder itself: no file of ours stays behind, it needs no right to write, and the
// kernel lets go of it when its holder dies.
#pragma once

#include <string>

#include "daemon/os/file_descriptor.h"
#include "proto/result.h"

namespace bellhop {

// That of a bare name is the one where the process is.
std::string folder_of(const std::string& path);

// Locks the folder of `path` until the result is closed. Waits while another holds the lock, a few seconds at
// most: then an error. Where a folder cannot be locked (it is not there, may not be read, or its filesystem
// knows no locks) it goes on without.
Result<FileDescriptor> lock_folder_of(const std::string& path);

}  // namespace bellhop

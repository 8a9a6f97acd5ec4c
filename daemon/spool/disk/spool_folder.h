// The spool's folder: made when it is missing, and locked, so that a second bellhop does not forward the same
// messages.
#pragma once

#include <string>

#include "daemon/os/file_descriptor.h"
#include "proto/result.h"

namespace bellhop {

class SpoolFolder {
 public:
  // Errors: another process has it, it cannot be made or written, or its files are another user's.
  static Result<SpoolFolder> open(const std::string& path);
  // Whether another process has it. Error: there is no spool, or this user may not open it.
  static Result<bool> is_in_use(const std::string& path);

  const std::string& path() const { return path_; }

 private:
  SpoolFolder(std::string path, FileDescriptor lock) : path_(std::move(path)), lock_(std::move(lock)) {}

  std::string path_;
  FileDescriptor lock_;  // flock(2): the kernel lets go of it when bellhop dies
};

}  // namespace bellhop

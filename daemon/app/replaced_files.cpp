#include "daemon/app/replaced_files.h"

#include <fcntl.h>
#include <sys/stat.h>

namespace bellhop {

namespace {

bool is_replaced_outside_mount(const std::string& path) {
  struct statx info{};
  if (::statx(AT_FDCWD, path.c_str(), 0, STATX_NLINK, &info) != 0) return false;
  if ((info.stx_mask & STATX_NLINK) == 0 || info.stx_nlink != 0) return false;
  // Linux before 5.8 does not say whether a file is a mount's root.
  return (info.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT) == 0 ||
         (info.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

}  // namespace

std::vector<std::string> replaced_file_warnings(const std::vector<std::string>& files) {
  std::vector<std::string> warnings;
  for (const std::string& file : files) {
    if (is_replaced_outside_mount(file))
      warnings.push_back(file +
                         ": has been replaced or deleted outside its mount, so bellhop has read the old file "
                         "again. Restart the container to use the new one, and mount the file's folder "
                         "instead of the file");
  }
  return warnings;
}

}  // namespace bellhop

#include "daemon/spool/disk/spool_disk.h"

#include <sys/statvfs.h>

#include <algorithm>

namespace bellhop {

std::optional<DiskSpace> read_spool_disk(const std::string& folder) {
  struct statvfs disk{};
  if (::statvfs(folder.c_str(), &disk) != 0 || disk.f_blocks == 0) return {};
  return DiskSpace{uint64_t{disk.f_blocks} * disk.f_frsize, uint64_t{disk.f_bavail} * disk.f_frsize};
}

uint64_t spool_reserve_bytes(const DiskSpace& disk) {
  return std::min(uint64_t{16} << 20, disk.size_bytes / 2);
}

uint64_t spool_disk_room_bytes(const DiskSpace& disk, uint64_t reusable_bytes) {
  const uint64_t usable_bytes = disk.free_bytes + reusable_bytes;
  return usable_bytes - std::min(usable_bytes, spool_reserve_bytes(disk));
}

}  // namespace bellhop

// The room that a spool has on its disk. The spool, `status` and `doctor` all compute it here.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "daemon/metrics/disk_space.h"

namespace bellhop {

// Blocks. Nothing: the disk does not tell. Inodes are left out, since a spool needs only a few.
std::optional<DiskSpace> read_spool_disk(const std::string& folder);
// What the spool leaves free, because deleting needs room too.
uint64_t spool_reserve_bytes(const DiskSpace& disk);
// What the spool can still use. `reusable_bytes` lie in its files already.
uint64_t spool_disk_room_bytes(const DiskSpace& disk, uint64_t reusable_bytes);

}  // namespace bellhop

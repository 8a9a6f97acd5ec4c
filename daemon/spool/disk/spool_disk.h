// The room that a spool has on its disk. The spool, `status` and `doctor` all compute it here.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "daemon/metrics/disk_space.h"

namespace bellhop {

// A local payload is refused if it would take the spool above this share of spool.max_bytes, or leave less
// than this free on the disk. So small messages keep their room.
inline constexpr uint64_t spool_payloads_percent = 80, spool_payloads_free_bytes_min = uint64_t{64} << 20;

// Blocks. Nothing: the disk does not tell. Inodes are left out, since a spool needs only a few.
std::optional<DiskSpace> read_spool_disk(const std::string& folder);
// What the spool leaves free, because deleting needs room too.
uint64_t spool_reserve_bytes(const DiskSpace& disk);
// What the spool can still use. `reusable_bytes` lie in its files already.
uint64_t spool_disk_room_bytes(const DiskSpace& disk, uint64_t reusable_bytes);

}  // namespace bellhop

// A directory keeps the payload of a failed message by a record that the failing sidecar writes there
// (claims/filesystem/failure_records.h). One that may only read the directory cannot, so `status` and
// `doctor` say so before a message fails. The sidecar's own `retention` does not matter, since the writers'
// sweeps remove the payload. Pure.
#pragma once

#include <algorithm>
#include <string>

#include "config/config.h"
#include "daemon/metrics/disk_space.h"

namespace bellhop {

inline bool loses_failed_payloads(const config::Config& config, const std::string& store,
                                  const DiskSpace& disk) {
  const bool is_read = config.consume_stores.empty() || std::ranges::contains(config.consume_stores, store);
  return disk.is_read_only && is_read && (config.failed_store.empty() || config.failed_store == store);
}

// It follows the store's name.
inline constexpr const char* read_only_store_text =
    "is read-only for this sidecar, so the payloads of its dead letters and parked messages are removed when "
    "their retention ends";
inline constexpr const char* read_only_store_remedy =
    "let this sidecar write to the directory, or name a writable store in claim_check.failed_store";

}  // namespace bellhop

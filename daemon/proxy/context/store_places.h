// StorePlaces: when a payload is missing and its claim names another directory or bucket, guesses whether the
// reader or the writer is set up wrongly (docs/stores.md, "A sidecar on the wrong store"). A reader that has
// restored another sidecar's payload is in the right place. Any thread.
#pragma once

#include <array>
#include <atomic>
#include <optional>
#include <string>
#include "daemon/proxy/context/recent_hashes.h"
#include "daemon/proxy/context/snapshot.h"

namespace bellhop {

class StorePlaces {
 public:
  void note_written(std::string_view key);
  void note_restored(const ClaimStore& store, std::string_view key);

  // Why the payload would be missing here: `unavailable` if this sidecar is probably the odd one. Nothing:
  // the claim names no place, or that of a store here.
  std::optional<FetchFailure> mismatch(const Snapshot& snapshot, const std::string& key,
                                       const std::string& named_store, const std::string& place) const;

 private:
  // A Bloom filter of this process's keys. Its errors only delay the proof, and deliveries are held until
  // then.
  std::array<std::atomic<uint64_t>, 4096> own_keys_{};
  RecentHashes shared_stores_;
};

}  // namespace bellhop

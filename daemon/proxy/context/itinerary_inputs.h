// ItineraryInputs: which itineraries have reached this sidecar's workers with an encrypted payload
// (channel/encrypted_inputs.h). An itinerary has no run id, so it is known by a hash of its remaining stops.
//
// 1. Stops that have had an encrypted input need that input's store, also after a plain input.
// 2. Stops that have had only plain inputs need none.
// 3. All other stops need the store of the latest encrypted input, if there was one. A worker may have edited
//    its itinerary, or the stops may have been forgotten.
// 4. Each kind has its own list of the RecentHashes::count_max stops that were delivered last. So no
//    number of plain inputs makes bellhop forget an encrypted one.
//
// Any thread.
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "daemon/base/recent_hashes.h"

namespace bellhop {

class ItineraryInputs {
 public:
  // Nothing: the message has no stops that bellhop can read.
  using Stops = std::optional<uint64_t>;

  void note_plain(Stops stops);
  void note_encrypted(Stops stops, const std::string& store);
  // The name of the store that a result with these stops needs. Empty: it may be stored in the clear.
  std::string store_for(Stops stops) const;

 private:
  mutable std::mutex mutex_;
  RecentHashes plain_;
  RecentHashes encrypted_;        // of the stops together with their store
  std::set<std::string> stores_;  // that any input has needed; configured names only
  std::string latest_store_;
};

}  // namespace bellhop

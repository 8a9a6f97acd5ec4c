#include "daemon/proxy/context/itinerary_inputs.h"

namespace bellhop {

namespace {

uint64_t hash_with_store(uint64_t stops, const std::string& store) {
  return stops ^ std::hash<std::string>{}(store);
}

void add_as_newest(RecentHashes& hashes, uint64_t hash) {
  hashes.remove(hash);
  hashes.add(hash);
}

}  // namespace

void ItineraryInputs::note_plain(Stops stops) {
  if (!stops) return;
  const std::lock_guard lock(mutex_);
  for (const std::string& store : stores_) {
    if (encrypted_.has(hash_with_store(*stops, store))) return;
  }
  add_as_newest(plain_, *stops);
}

void ItineraryInputs::note_encrypted(Stops stops, const std::string& store) {
  const std::lock_guard lock(mutex_);
  stores_.insert(store);
  latest_store_ = store;
  if (!stops) return;
  plain_.remove(*stops);
  add_as_newest(encrypted_, hash_with_store(*stops, store));
}

std::string ItineraryInputs::store_for(Stops stops) const {
  const std::lock_guard lock(mutex_);
  if (!stops) return latest_store_;
  for (const std::string& store : stores_) {
    if (encrypted_.has(hash_with_store(*stops, store))) return store;
  }
  return plain_.has(*stops) ? std::string() : latest_store_;
}

}  // namespace bellhop

#include "daemon/proxy/context/store_places.h"

#include <fmt/format.h>
#include <algorithm>
#include "daemon/proxy/context/store_order.h"

namespace bellhop {

void StorePlaces::note_written(std::string_view key) {
  const size_t hash = std::hash<std::string_view>{}(key);
  own_keys_[hash / 64 % own_keys_.size()] |= uint64_t{1} << hash % 64;
}

void StorePlaces::note_restored(const ClaimStore& store, std::string_view key) {
  const size_t hash = std::hash<std::string_view>{}(key);
  if ((own_keys_[hash / 64 % own_keys_.size()] >> hash % 64 & 1) == 0)
    shared_stores_.add(std::hash<std::string>{}(store.place_id()));
}

std::optional<FetchFailure> StorePlaces::mismatch(const Snapshot& snapshot, const std::string& key,
                                                  const std::string& named_store,
                                                  const std::string& place) const {
  if (place.empty()) return {};
  const auto stores = stores_to_ask(snapshot, named_store);
  if (stores.empty() || std::ranges::find(stores, place, &ClaimStore::place_id) != stores.end()) return {};
  const std::string &name = stores.front()->name(), own = stores.front()->place_id();
  const bool is_shared = shared_stores_.has(std::hash<std::string>{}(own));
  return FetchFailure{is_shared ? FetchFailure::Kind::missing : FetchFailure::Kind::unavailable,
                      fmt::format("claim {}: writer and reader use different stores: the writer's has id {}, "
                                  "and store '{}' here has {}; check {} volume or bucket",
                                  key, place, name, own.empty() ? "none" : "id " + own,
                                  is_shared ? "the writer's" : "this sidecar's")};
}

}  // namespace bellhop

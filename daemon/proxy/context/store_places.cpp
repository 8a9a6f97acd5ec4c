#include "daemon/proxy/context/store_places.h"

#include <fmt/format.h>
#include <algorithm>
#include "daemon/proxy/context/store_order.h"

namespace bellhop {

namespace {

const uint64_t first_wait_ms = fixed_wait_ms("wrong_store", 1000);
constexpr uint64_t wait_ms_max = 600'000;
constexpr size_t paces_max = 4096;

size_t hash_of(std::string_view vhost, std::string_view queue) {
  return std::hash<std::string_view>{}(vhost) * 31 + std::hash<std::string_view>{}(queue);
}

}  // namespace

std::optional<std::string> place_mismatch(const Snapshot& snapshot, const std::string& key,
                                          const std::string& named_store, const std::string& place) {
  if (place.empty()) return {};
  const auto stores = stores_to_ask(snapshot, named_store);
  if (stores.empty() || std::ranges::contains(stores, place, &ClaimStore::place_id)) return {};
  const std::string own = stores.front()->place_id();
  return fmt::format(
      "claim {}: writer and reader use different stores: the writer's has id {}, and store '{}' here has {}; "
      "check the volume or bucket of both",
      key, place, stores.front()->name(), own.empty() ? "none" : "id " + own);
}

uint64_t StorePlaces::wait_or_park(std::string_view vhost, std::string_view queue, uint64_t since_ms,
                                   uint64_t now_ms) {
  const std::lock_guard lock(mutex_);
  if (paces_.size() > paces_max) paces_.clear();
  Pace& pace = paces_.try_emplace(hash_of(vhost, queue), Pace{since_ms, first_wait_ms}).first->second;
  if (now_ms < pace.since_ms + pace.wait_ms) return pace.since_ms + pace.wait_ms - now_ms;
  pace = {now_ms, std::min(2 * pace.wait_ms, wait_ms_max)};
  return 0;
}

void StorePlaces::note_restored(std::string_view vhost, std::string_view queue) {
  const std::lock_guard lock(mutex_);
  if (!paces_.empty()) paces_.erase(hash_of(vhost, queue));
}

}  // namespace bellhop

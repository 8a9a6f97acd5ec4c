// What `spool.when: always` means for a configuration's routes and stores. Readiness, `check`, `explain` and
// `doctor` ask here.
#pragma once

#include <algorithm>
#include <string>

#include "config/config.h"

namespace bellhop::config {

// A publish with this durability waits for neither the broker nor its store.
inline bool is_always_spooled(const Config& config, Durability durability) {
  return durability == Durability::spool && config.always_spools();
}

// No publish is left to the file's own claim_check.
inline bool routes_match_everything(const Config& config) {
  return std::ranges::any_of(config.routes, [](const Route& route) {
    return !route.match_exchange && route.match_routing_key.value_or("#") == "#" &&
           route.match_headers.empty();
  });
}

// Some payloads wait in the spool's folder for their upload.
inline bool has_local_payloads(const Config& config) {
  return std::ranges::any_of(config.routes, [&config](const Route& route) {
    return route.claim_check.offloads() && is_always_spooled(config, route.durability);
  });
}

// Routes write to the store, and all of them do so in the background.
inline bool is_written_only_through_spool(const Config& config, const std::string& store) {
  const auto writes = [&store](const ClaimCheck& rule) { return rule.offloads() && rule.store == store; };
  if (store == config.failed_store || (writes(config.claim_check) && !routes_match_everything(config)))
    return false;
  const auto writes_directly = [&](const Route& route) {
    return writes(route.claim_check) && !is_always_spooled(config, route.durability);
  };
  return std::ranges::any_of(config.routes, writes, &Route::claim_check) &&
         std::ranges::none_of(config.routes, writes_directly);
}

}  // namespace bellhop::config

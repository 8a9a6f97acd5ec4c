// Where claim_check.inline_fallback applies. Sessions, `check` and `explain` all ask here.
#pragma once

#include <algorithm>
#include <string_view>

#include "config/config.h"

namespace bellhop::config {

// Says why the key has no effect in a rule that offloads, or is empty. Encryption and a threshold of 0 both
// promise that the broker sees no payload.
inline std::string_view why_no_fallback(const Config& config, const ClaimCheck& rule) {
  const auto store = std::ranges::find(config.stores, rule.store, &Store::name);
  if (store != config.stores.end() && !store->encrypt.recipients.empty()) return "the store encrypts";
  if (rule.threshold_bytes == 0) return "the threshold is 0";
  return rule.inline_fallback_bytes < rule.threshold_bytes ? "it is below the threshold" : "";
}

inline bool falls_back(const Config& config, const ClaimCheck& rule, uint64_t body_bytes) {
  return body_bytes <= rule.inline_fallback_bytes && rule.offloads() && why_no_fallback(config, rule).empty();
}

}  // namespace bellhop::config

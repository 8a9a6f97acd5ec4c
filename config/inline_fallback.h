// Where claim_check.inline_fallback applies. Sessions, `check` and `explain` all ask here.
#pragma once

#include <algorithm>
#include <string_view>

#include "config/config.h"

namespace bellhop::config {

inline constexpr uint64_t last_resort_bytes_max = uint64_t{8} << 20;

// Encryption and a threshold of 0 both promise that the broker sees no payload. Empty: neither applies.
inline std::string_view why_never_inline(const Config& config, const ClaimCheck& rule) {
  const auto store = std::ranges::find(config.stores, rule.store, &Store::name);
  if (store != config.stores.end() && !store->encrypt.recipients.empty()) return "the store encrypts";
  return rule.threshold_bytes == 0 ? "the threshold is 0" : "";
}

// Says why the key has no effect in a rule that offloads, or is empty.
inline std::string_view why_no_fallback(const Config& config, const ClaimCheck& rule) {
  if (const std::string_view why = why_never_inline(config, rule); !why.empty()) return why;
  return rule.inline_fallback_bytes < rule.threshold_bytes ? "it is below the threshold" : "";
}

// Whether an offloaded publish without confirms goes through the broker where it would be dropped.
inline bool has_last_resort(const Config& config, const ClaimCheck& rule, uint64_t body_bytes) {
  return !rule.is_fallback_written && body_bytes <= last_resort_bytes_max &&
         why_never_inline(config, rule).empty();
}

inline bool falls_back(const Config& config, const ClaimCheck& rule, uint64_t body_bytes) {
  return body_bytes <= rule.inline_fallback_bytes && rule.offloads() && why_no_fallback(config, rule).empty();
}

}  // namespace bellhop::config

#include "daemon/claims/store_usage.h"

#include <algorithm>

namespace bellhop {

void StoreUsage::add(std::optional<int64_t> age_s, uint64_t size_bytes) {
  ++objects;
  bytes += size_bytes;
  if (!age_s) return;
  const int64_t age = std::max<int64_t>(*age_s, 0);
  oldest_s = std::max(age, oldest_s.value_or(0));
  bytes_by_age_minutes[age / 60] += size_bytes;
}

std::optional<uint64_t> StoreUsage::full_in_s(uint64_t free_bytes) const {
  if (free_bytes == 0) return 0;
  const auto rate_over = [this](int64_t window_s) {
    double sum = 0;
    for (const auto& [minutes, size] : bytes_by_age_minutes)
      sum += minutes * 60 < window_s ? static_cast<double>(size) : 0;
    return sum / static_cast<double>(std::clamp<int64_t>(oldest_s.value_or(0), 60, window_s));
  };
  const double bytes_per_s = std::max(rate_over(3600), rate_over(86'400));
  constexpr double century_s = 100 * 365 * 86'400.0;
  const auto retention_ms = retention ? retention.value() : std::nullopt;
  const double lifetime_s = retention_ms ? static_cast<double>(*retention_ms) / 1000 : century_s;
  auto room = static_cast<double>(free_bytes);
  for (const auto& [minutes, size] : bytes_by_age_minutes) {
    if (!retention_ms || (lifetime_s - static_cast<double>(minutes) * 60) * bytes_per_s > room) break;
    room += static_cast<double>(size);
  }
  // After one lifetime as much expires as arrives.
  if (room >= lifetime_s * bytes_per_s) return {};
  return static_cast<uint64_t>(room / bytes_per_s);
}

}  // namespace bellhop

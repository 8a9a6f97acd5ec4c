#include "daemon/claims/remote/uplink.h"

#include <algorithm>

namespace bellhop {

namespace {
constexpr uint64_t uplink_period_ms = 500, thin_memory_ms = 30000;
constexpr uint64_t low_rate_bytes_per_ms = 1000, high_rate_bytes_per_ms = 2000;
// A delayed acknowledgement takes 40 ms, and must not look like a long queue.
constexpr uint64_t long_queue_us = 60000, short_queue_us = 30000;
constexpr size_t calm_periods_min = 4, wide_link_places = 16;
}  // namespace

void Uplink::note_delivery(uint64_t now_ms, uint64_t bytes, const SendQueue& queue) {
  // The path may have become longer meanwhile, which must not look like a queue.
  if (now_ms > moving_until_ms_ + thin_memory_ms) round_trip_us_min_ = UINT32_MAX;
  if (!period_) period_ = Period{.began_ms = now_ms};
  period_->bytes += bytes;
  moving_until_ms_ = now_ms + 2 * uplink_period_ms;
  if (queue.round_trip_us == 0) return;
  round_trip_us_min_ = std::min({round_trip_us_min_, queue.round_trip_us_min, queue.round_trip_us});
  period_->round_trips++;
  period_->round_trips_us += queue.round_trip_us;
}

void Uplink::presume_thin(uint64_t now_ms) {
  if (was_wide_ || is_thin(now_ms)) return;
  places_ = 1;
  thin_until_ms_ = now_ms + thin_memory_ms;
}

void Uplink::note_wide() {
  forget();
  was_wide_ = true;
}

void Uplink::judge(uint64_t now_ms) {
  if (!period_ || now_ms < period_->began_ms + uplink_period_ms) return;
  const Period period = *period_;
  period_.reset();
  const uint64_t bytes_per_ms = period.bytes / (now_ms - period.began_ms);
  if (bytes_per_ms >= high_rate_bytes_per_ms) return note_wide();
  // A period that a pause has stretched shows too low a rate.
  if (period.round_trips == 0 || now_ms > period.began_ms + 2 * uplink_period_ms) return;
  const uint64_t queue_us = period.round_trips_us / period.round_trips - round_trip_us_min_;
  const bool is_full = queue_us >= long_queue_us && bytes_per_ms < low_rate_bytes_per_ms;
  if (!is_full && !is_thin(now_ms)) return;
  was_wide_ = false;
  if (is_full) places_ = 1;
  if (queue_us >= short_queue_us) {
    calm_periods_ = 0;
    thin_until_ms_ = now_ms + thin_memory_ms;
  } else if (++calm_periods_ == calm_periods_min) {
    calm_periods_ = 0;
    places_ *= 2;
    if (places_ == wide_link_places) note_wide();
  }
}

}  // namespace bellhop

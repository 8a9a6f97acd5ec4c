#include "daemon/spool/disk/spool_clock.h"

#include <ctime>
#include <fstream>

#include "daemon/base/epoch.h"

namespace bellhop {

namespace {

// A host without a clock of its own begins in 1970, until the network tells it better.
constexpr uint64_t credible_unix_ms = 1'600'000'000'000;

uint64_t boot_ms() {
  timespec now{};
  ::clock_gettime(CLOCK_BOOTTIME, &now);
  return static_cast<uint64_t>(now.tv_sec) * 1000 + static_cast<uint64_t>(now.tv_nsec) / 1'000'000;
}

uint64_t time_between(uint64_t from_ms, uint64_t to_ms) {
  return to_ms > from_ms ? to_ms - from_ms : 0;
}

uint64_t time_since(const SpoolClock::Note& last, const SpoolClock::Note& now) {
  if (!last.boot_id.empty() && last.boot_id == now.boot_id) return time_between(last.boot_ms, now.boot_ms);
  return last.unix_ms < credible_unix_ms ? 0 : time_between(last.unix_ms, now.unix_ms);
}

}  // namespace

uint64_t SpoolClock::unix_ms() {
  return static_cast<uint64_t>(epoch_ms());
}

SpoolClock::Note SpoolClock::look_at_host() {
  Note out{0, unix_ms(), bellhop::boot_ms(), {}};
  std::ifstream("/proc/sys/kernel/random/boot_id") >> out.boot_id;
  return out;
}

SpoolClock::SpoolClock(const Note& last, const Note& now)
    : began_spool_ms_(last.spool_ms + time_since(last, now)),
      began_boot_ms_(now.boot_ms),
      boot_id_(now.boot_id) {}

uint64_t SpoolClock::now_ms() const {
  return began_spool_ms_ + time_between(began_boot_ms_, bellhop::boot_ms());
}

SpoolClock::Note SpoolClock::note() const {
  return {now_ms(), unix_ms(), bellhop::boot_ms(), boot_id_};
}

}  // namespace bellhop

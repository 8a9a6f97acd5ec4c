// ReadAhead: whether a session has fetched enough small payloads ahead of its client. Reading ahead hides a
// store's latency. The page cache has none to hide, and a payload that waits behind many others has left the
// processor's cache when it is sent. So while fetches are quick, and none is slow, 4 MiB are enough.
//
// One thread (the session's).
#pragma once

#include <cstdint>

namespace bellhop {

class ReadAhead {
 public:
  // A cached payload is quick even if it took long: it waited for those ahead of it.
  void on_fetched(uint64_t began_ms, uint64_t now_ms, bool was_cached = false) {
    const uint64_t took_ms = was_cached ? 0 : now_ms - began_ms;
    if (took_ms <= quick_ms) quick_until_ms_ = now_ms + remembered_ms;
    if (took_ms >= slow_ms) slow_until_ms_ = now_ms + remembered_ms;
  }

  bool is_enough(uint64_t ahead_bytes, uint64_t now_ms) const {
    return ahead_bytes >= enough_bytes && now_ms < quick_until_ms_ && now_ms >= slow_until_ms_;
  }

 private:
  static constexpr uint64_t enough_bytes = uint64_t{4} << 20;
  static constexpr uint64_t quick_ms = 1, slow_ms = 20, remembered_ms = 100;

  uint64_t quick_until_ms_ = 0, slow_until_ms_ = 0;
};

}  // namespace bellhop

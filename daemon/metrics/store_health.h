// StoreHealth: what has lately gone wrong at a store, beyond what readiness asks. Plain values, which a
// StoreMeter keeps under its lock.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace bellhop {

struct StoreHealth {
  using Clock = std::chrono::system_clock;
  static constexpr std::chrono::hours too_large_shown_for{1};
  static constexpr std::chrono::hours failed_uploads_shown_for{
      2};  // as long as BellhopStoreFails remembers them
  // A held delivery asks its store at least every 10 s.
  static constexpr std::chrono::seconds forbidden_read_shown_for{60};

  struct Failure {
    const char* operation;  // one of store_operation_names
    Clock::time_point at;
    std::string reason;  // it may name a claim's key
  };
  // The requests that a bucket, or a proxy in front of it, has answered with 413.
  struct TooLarge {
    uint64_t count = 0, request_bytes_min = UINT64_MAX;
    Clock::time_point latest;
  };

  // Those since the latest upload that succeeded. A fetch does not show that the store can be written.
  struct FailedUploads {
    uint64_t count = 0;
    Clock::time_point latest;
    std::string reason;  // of the latest; it may name a claim's key
  };

  std::optional<Failure> failure;  // set while the latest operation is one that failed
  std::optional<FailedUploads> failed_uploads;
  std::optional<TooLarge> too_large;
  std::optional<Clock::time_point> forbidden_read_at;  // the latest read of an object that got 403
  // The latest operation that succeeded, and the latest request that failed without timing out.
  std::chrono::steady_clock::time_point succeeded_at, refused_at;

  void note_failed_upload(std::string_view reason, Clock::time_point now) {
    forget_old(now);
    failed_uploads =
        FailedUploads{(failed_uploads ? failed_uploads->count : 0) + 1, now, std::string(reason)};
  }
  void note_too_large(uint64_t request_bytes, Clock::time_point now) {
    forget_old(now);
    const TooLarge before = too_large.value_or(TooLarge{});
    too_large = TooLarge{before.count + 1, std::min(before.request_bytes_min, request_bytes), now};
  }
  // A smaller request does not show that the limit was raised.
  void note_written(uint64_t request_bytes) {
    if (too_large && request_bytes >= too_large->request_bytes_min) too_large.reset();
  }
  void forget_old(Clock::time_point now) {
    if (failed_uploads && now - failed_uploads->latest > failed_uploads_shown_for) failed_uploads.reset();
    if (too_large && now - too_large->latest > too_large_shown_for) too_large.reset();
    if (forbidden_read_at && now - *forbidden_read_at > forbidden_read_shown_for) forbidden_read_at.reset();
  }
};

}  // namespace bellhop

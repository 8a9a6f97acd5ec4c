// How many writes may run at once while a store throttles them. Each refusal takes one place away, and each
// success gives one back. So a store that refuses a fixed share of writes, below half, is not slowed further.
// A stray refusal changes nothing. With one place left, a refusal pauses all writes for a moment.
//
// It has no clock and no thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

namespace bellhop {

class WriteWindow {
 public:
  void note_success(uint64_t now_ms);
  // Notes a 429 or 503 for an attempt that began at `began_ms`. `running` counts the writes, with that one.
  // Returns whether other writes succeed. If not, the store is down, and the window opens so that all writes
  // find that out soon.
  bool note_refusal(uint64_t began_ms, uint64_t now_ms, size_t running);
  size_t writes_max(uint64_t now_ms) const;

 private:
  std::optional<uint64_t> succeeded_at_ms_;
  uint64_t limits_until_ms_ = 0, paused_until_ms_ = 0;
  size_t debt_ = 0;    // of the refusals that have not yet limited the window
  size_t places_ = 0;  // the window, while it is limited
};

}  // namespace bellhop

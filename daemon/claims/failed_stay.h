// FailedStay: one stay of a claim in a `.dlq`, `.parked` or `.failed` queue. A claim may be in several such
// queues at once, and may fail again before its replay has been noted.
#pragma once

#include <cstdint>
#include <string>

namespace bellhop {

struct FailedStay {
  // consumed: a consumer has taken the claim. That counts as a replay if the stay has a record.
  enum class Event : uint8_t { began, replayed, consumed, discarded };
  Event event = Event::began;
  std::string key;
  std::string queue;
  uint32_t replays = 0;  // before this stay
};

}  // namespace bellhop

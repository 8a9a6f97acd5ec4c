// FailureOutcome: where a delivery has gone that its worker could not process.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

namespace bellhop {

// rejected and requeued: bellhop has passed the verdict on to the broker.
enum class FailureOutcome : uint8_t { retried, dead_lettered, undone, rejected, requeued, parked };
inline const char* name_of(FailureOutcome outcome) {
  constexpr std::array<const char*, 6> names{"retried",  "dead-lettered", "undone",
                                             "rejected", "requeued",      "parked"};
  return names[static_cast<size_t>(outcome)];
}

}  // namespace bellhop

// Where a run is once its delivery is settled at the broker (proxy/channel/finish_input.h). Plain state.
#pragma once

#include <array>
#include <cstdint>

namespace bellhop {

enum class RunLocation : uint8_t {
  being_undone,
  kept,                  // in a dead-letter or parked queue, by a copy that the broker has confirmed
  dead_letter_exchange,  // the broker has it as rejected
  ended_by_worker,
  next_step,  // or it is finished
  waiting,    // in its queue again, or for a retry
  unknown,
};

// The label `reason` of the first four.
inline constexpr std::array<const char*, 4> early_end_names{"undone", "kept", "rejected", "acknowledged"};

constexpr bool ends_early(RunLocation where) {
  return where < RunLocation::next_step;
}

}  // namespace bellhop

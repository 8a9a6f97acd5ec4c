// HopLog numbers the hops of one input, or of several that cannot be told apart, and remembers those that are
// running or have failed. The index's mutex guards it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>

#include "daemon/log/assert.h"
#include "daemon/proxy/match/index_lock.h"

namespace bellhop {

// The state of several hops is the greatest of theirs.
enum class HopState : uint8_t {
  none,
  confirmed,
  cut_off,
  refused_for_now,
  refused_for_good,
  expected,  // the ack has come, and may have overtaken its hop
  arriving,
  under_way
};
constexpr bool is_running(HopState state) {
  return state >= HopState::arriving;
}
constexpr bool has_failed(HopState state) {
  return state >= HopState::cut_off && state <= HopState::refused_for_good;
}

struct HopLog {
  struct Failed {
    HopState state;
    uint64_t body_hash;  // 0: any later hop makes up for it
  };
  struct Found {
    HopState state = HopState::none;
    uint64_t running_number = 0;
  };

  // Finds the last running hop, or else a failure, among the numbers in (after, last].
  Found find(uint64_t after, uint64_t last) const BELLHOP_INDEX_LOCKED {
    if (auto hop = running.upper_bound(last); hop != running.begin() && (--hop)->first > after)
      return {hop->second, hop->first};
    if (const auto hop = failed.upper_bound(after); hop != failed.end() && hop->first <= last)
      return {hop->second.state};
    return {after < std::min(last, forgotten_up_to) ? HopState::refused_for_now : HopState::none};
  }
  // All hops up to a forgotten failure count as failed, so the bound can only repeat a step.
  void add_failure(uint64_t number, Failed failure) BELLHOP_INDEX_LOCKED {
    constexpr size_t failures_max = 1024;
    BELLHOP_ASSERT(number <= count && !running.contains(number), "a failed hop has begun and ended");
    failed.emplace(number, failure);
    if (failed.size() > failures_max)
      forgotten_up_to = std::max(forgotten_up_to, failed.extract(failed.begin()).key());
  }
  // Once each hop has had its settlement, no later settlement can belong to one of them.
  void note_balance() BELLHOP_INDEX_LOCKED {
    if (settled_count == count) balanced_at = count;
  }

  uint64_t count BELLHOP_INDEX_GUARDED = 0;
  uint64_t settled_count BELLHOP_INDEX_GUARDED = 0;
  uint64_t balanced_at BELLHOP_INDEX_GUARDED = 0;
  uint64_t forgotten_up_to BELLHOP_INDEX_GUARDED = 0;
  bool has_confirmed BELLHOP_INDEX_GUARDED = false;
  bool has_native_hop BELLHOP_INDEX_GUARDED = false;  // one that is not foreign (input_index.h) has begun
  std::map<uint64_t, HopState> running BELLHOP_INDEX_GUARDED;
  std::map<uint64_t, Failed> failed BELLHOP_INDEX_GUARDED;
};

}  // namespace bellhop

// A run's events, put into the order in which they happened. Neither the stream's order nor the sidecars'
// clocks can say that; the slip's positions and the attempts do. Each event names the step that comes next,
// so a missing one shows as a gap, and a second way out of a step as a duplicate. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "proto/run_event.h"

namespace bellhop {

// incomplete: it reached its end, but its history has a gap. ended: a worker acknowledged it before its end,
// without a hop. failed: rejected or returned, and in no queue
// that bellhop knows. discarded, moved: by `bellhop discard`, and by a replay to a place outside the
// pipeline.
enum class RunState : uint8_t {
  waiting,
  retrying,
  undoing,
  finished,
  incomplete,
  ended,
  discarded,
  moved,
  undone,
  dead_lettered,
  parked,
  failed
};
inline constexpr size_t run_state_count = 12;
const char* name_of(RunState state);

struct RunSummary {
  std::string run, pipeline, message_id;
  RunState state = RunState::waiting;
  std::string step;             // where it is, or where it ended
  std::string queue;            // that has its message; empty: none
  std::string step_queue = {};  // the step's key `queue`, if it has one
  uint32_t attempt = 1;         // at that step
  std::string reason;           // of its latest failure, unless it got over that
  std::string failed_step;      // whose failure started an undo
  std::string new_run;          // as which it was started again after its undo
  int64_t began_ms = 0, last_ms = 0;
  int64_t due_ms = 0;       // since when its step's worker can have it: after a retry, the delay's end
  uint32_t duplicates = 0;  // events of further copies of its message
  uint64_t size_bytes = 0;  // of its latest payload
  bool has_gap = false;
  bool lacks_start = false;     // the gap is at the beginning
  bool is_unconfirmed = false;  // nothing but an unconfirmed start is known of it
  bool also_went_on = false;    // it is undone, and a copy passed the step that failed

  bool is_under_way() const {
    return state == RunState::waiting || state == RunState::retrying || state == RunState::undoing;
  }
  bool has_failed() const {
    return state >= RunState::undone || state == RunState::undoing ||
           (state == RunState::ended && !failed_step.empty());
  }
  bool operator==(const RunSummary&) const = default;
};

struct RunEntry {
  proto::RunEvent event;
  std::optional<uint64_t> wait_ms;  // from the event before it to the delivery
  bool follows_gap = false, is_duplicate = false;
};

struct RunHistory {
  RunSummary summary;
  std::vector<RunEntry> entries;
  std::vector<std::string> trace_ids;  // several if a worker has begun a trace of its own
  uint64_t clock_skew_ms = 0;          // the clocks of two of its sidecars differ by at least this
  bool is_found_in_queue = false;      // its state is not from its events: its message was seen in its queue
};

// Precondition: there is an event, and all are of one run. `is_cut`: there were more than these.
RunHistory history_of(std::vector<proto::RunEvent> events, bool is_cut = false);

}  // namespace bellhop

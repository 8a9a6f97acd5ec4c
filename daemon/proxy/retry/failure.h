// Failure: a delivery that its worker could not process, and what bellhop makes of it. Plain state.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "daemon/metrics/metric_names.h"
#include "daemon/pipeline/next_stop.h"

namespace bellhop {

struct Channel;

enum class Verdict : uint8_t {
  retry,        // a nack or reject with requeue, or bellhop.retry
  fail,         // bellhop.fail
  reject,       // a nack or reject without requeue
  dead_letter,  // the same after a refused hop: the step is done, so no undo starts
  expire,       // a retry whose delay would outlast the message's expiration
};

// rejected and requeued: bellhop has passed the verdict on to the broker.
enum class FailureOutcome : uint8_t { retried, dead_lettered, undone, rejected, requeued };
inline const char* name_of(FailureOutcome outcome) {
  constexpr std::array<const char*, 5> names{"retried", "dead-lettered", "undone", "rejected", "requeued"};
  return names[static_cast<size_t>(outcome)];
}

struct Failure {
  Verdict verdict = Verdict::retry;
  std::string reason = {};  // the worker's or bellhop's; may be empty
  RetryReason cause = RetryReason::attempt_failed;
  // If set, it is called once the input is settled, unless the channel has ended.
  std::function<void(Channel& channel, FailureOutcome outcome)> done = {};
};

inline bool is_rejection(Verdict verdict) {
  return verdict == Verdict::reject || verdict == Verdict::dead_letter;
}

// Where the copy of a failed delivery goes.
struct Disposal {
  FailureOutcome outcome = FailureOutcome::rejected;
  Destination to;
  std::string reason;
  uint32_t delay_ms = 0;                             // retried
  RetryReason retry = RetryReason::attempt_failed;   // retried
  FailureReason failure = FailureReason::exhausted;  // dead_lettered, undone
  std::string undo_route;                            // undone
};

}  // namespace bellhop

// Failure: a delivery that its worker could not process, and what bellhop makes of it. Plain state.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "daemon/proxy/events/event_types.h"
#include "daemon/proxy/match/input_index.h"

namespace bellhop {

enum class Verdict : uint8_t {
  retry,        // a nack or reject with requeue, or bellhop.retry
  fail,         // bellhop.fail
  reject,       // a nack or reject without requeue
  dead_letter,  // the same after a refused hop: the step is done, so no undo starts
  expire,       // a retry that would come, or has come, after the message's expiration
  park,         // the configuration cannot take the run on
  resend,       // the worker's own retry
  requeue,      // of an input that was acknowledged early, so its copy goes to its queue
};

struct Failure {
  Verdict verdict = Verdict::retry;
  std::string reason = {};  // the worker's or bellhop's; may be empty
  RetryReason cause = RetryReason::attempt_failed;
  // If set, it is called once the input is settled, or the broker has it back.
  std::function<void(FailureOutcome outcome)> done = {};
  bool marks_suspect = false;
  bool is_unstored_reply = false;  // each of these in a row takes the next delay
  std::shared_ptr<Resend> resend = {};
  ParkReason parked_as = ParkReason::unknown_step;
};

// Sends a delivery to the back of its queue at no cost, where the broker counts its deliveries anew.
inline Failure fresh_copy() {
  return {.cause = RetryReason::redelivered};
}

inline WorkEnd work_end_of(const Failure& failure) {
  const bool is_found_by_bellhop = failure.cause == RetryReason::timeout ||
                                   failure.cause == RetryReason::worker_lost ||
                                   failure.cause == RetryReason::redelivered;
  return is_found_by_bellhop ? WorkEnd::unanswered : WorkEnd::answered;
}

inline bool is_rejection(Verdict verdict) {
  return verdict == Verdict::reject || verdict == Verdict::dead_letter;
}

}  // namespace bellhop

// Decides where the copy of a failed delivery goes, and how it looks: to a wait queue, on an undo's slip, or
// to the dead-letter queue. The session's thread.
#pragma once

#include <optional>

#include "daemon/proxy/copies.h"
#include "daemon/proxy/settle/failure.h"

namespace bellhop {

// Nothing: the step has failed for good. 0: its copy needs no wait queue.
std::optional<uint32_t> delay_of(const Input& input, const Failure& failure);
// What is left of its expiration; nothing if it has none.
std::optional<int64_t> life_left_ms(const SessionState& state, const Input& input);

// What the broker does with the queue's rejected messages. perhaps_nowhere: a run needs a copy in Q.dlq.
enum class RejectsGo : uint8_t { to_dlq, elsewhere, perhaps_nowhere };

struct Disposal : FailureFate {
  std::optional<Republish> copy = {};  // nothing: the outcome is `rejected`
  bool passes_reject = false;          // the input is then rejected, not acknowledged
};
// The copy borrows from `attempt` and `failure`.
Disposal dispose(SessionState& state, const Input& input, const Attempt& attempt, const Failure& failure,
                 RejectsGo rejects);

}  // namespace bellhop

// Decides where the copy of a failed delivery goes, and writes it: to a wait queue, on an undo's slip, or to
// the dead-letter queue. The session's thread.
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

// Appends the publish to `frames`, for the private channel; nothing if the outcome is `rejected`. `missing`:
// the pipelines without an exchange. An error: the header cannot be written.
Result<Disposal> dispose(Buffer& frames, SessionState& state, const Input& input, const Attempt& attempt,
                         Bytes body, const Failure& failure, const std::vector<std::string>& missing,
                         RejectsGo rejects);
// For a run whose headers leave no room for that copy, as `error` says. It is rejected if that surely keeps
// it, and else copied to the dead-letter queue first. An error: not even that fits.
Result<Disposal> dispose_of_oversized(Buffer& frames, const SessionState& state, const Attempt& attempt,
                                      Bytes body, const std::string& error, bool rejects_reach_dlq);

}  // namespace bellhop

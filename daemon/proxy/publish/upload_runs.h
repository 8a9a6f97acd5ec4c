// Finds the run of a publish before its upload begins, because the payload's key is named after that run
// (claims/key_prefix.h). The first rule that applies decides:
//
// 1. A start gets its run id now. So does the result of an input that has no run yet.
// 2. A reply, a resend and a hop that borrows its slip belong to the run of their input.
// 3. Any other publish belongs to the run in its own headers, if it has one.
//
// Whether a start's slip was copied depends on the deliveries that the sidecar holds, so that is decided here
// too, and the stamp follows it.
//
// One thread (the session's).
#pragma once

#include <string>

#include "daemon/proxy/channel/channels.h"
#include "daemon/proxy/context/session_state.h"

namespace bellhop {

// For the job of the publish that is arriving. Sets its `fresh_run_id` and `keeps_slip`. Returns the run's
// id, or an empty text if the publish belongs to no run.
std::string choose_run_of_upload(SessionState& state, const Channels& channels, const PublishAssembly& in,
                                 PublishJob& job);

}  // namespace bellhop

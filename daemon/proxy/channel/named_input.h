// Shows a session's channels to the rules of match/hop_match.h, and looks up the input that they choose for a
// client's hop or verdict. One thread (the session's).
#pragma once

#include "daemon/proxy/channel/channels.h"
#include "daemon/proxy/context/session_state.h"
#include "daemon/proxy/match/hop_match.h"

namespace bellhop {

// `input` may be null although `tag` is set: not every delivery is an input.
struct NamedInput : FoundInput {
  HopRule rule = HopRule::no_slip;
  uint64_t tag = 0;  // that bellhop is to settle, on `channel`; 0: none

  // Why the publish is refused, if its input is gone.
  static constexpr const char* gone_error =
      "PRECONDITION_FAILED - neither bellhop-ack nor the routing slip names an unacknowledged delivery of "
      "this connection: the input was settled or requeued, or came on another connection";
};

NamedInput input_named_by(const SessionState& state, const Channels& channels, Channel& channel,
                          const ParsedHeader& header);
// Names the rule in the debug log.
void report_match(const SessionState& state, const Channel& channel, const PublishJob& job,
                  const NamedInput& named);
// The publish is about to take its input. If that was found by its slip, its worker may still settle it.
void ignore_workers_settlement(const NamedInput& named);
// Tells the habits of a hop that takes this input.
void note_match(const SessionState& state, const NamedInput& named, const ParsedHeader& header);
// PublishJob::running, for a hop with this header. Null: it has no slip, or takes its input by its tag.
std::unique_ptr<InputIndex::Hop> begin_running_hop(const SessionState& state, const Channels& channels,
                                                   Channel& channel, const ParsedHeader& header);
// Counts a hop on a closing channel as refused, since its worker may not know of the close yet.
void note_dropped_hop(const SessionState& state, Bytes header_payload);

}  // namespace bellhop

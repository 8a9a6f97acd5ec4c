// Finds the input that a client's hop or verdict is about (docs/wire-format.md, "Hop"). A tag alone can
// mislead: Java's client adds an offset after a recovery, a handler may outlive its channel, and Spring
// publishes on another one. So where the publish names a run, the run decides. One thread (the session's).
#pragma once

#include "daemon/proxy/channel/channels.h"
#include "daemon/proxy/context/session_state.h"

namespace bellhop {

// `input` may be null although `tag` is set: not every delivery is an input.
struct NamedInput : FoundInput {
  enum class How : uint8_t {
    unnamed,  // no bellhop-ack that counts; `input` is one at the slip's place, on any channel
    by_tag,
    by_slip,  // bellhop-ack has not led to the run's delivery
    gone,     // and this connection has none
    wrongly,  // bellhop-ack is no tag of the client's, and no run helps
  };
  How how = How::unnamed;
  uint64_t tag = 0;  // that bellhop is to settle, on `channel`; 0: none

  bool is_forwarded = false;  // although it is gone, since a sibling's hop may have taken its input

  // Why the publish is refused, if it is gone.
  static constexpr const char* gone_error =
      "PRECONDITION_FAILED - neither bellhop-ack nor the routing slip names an unacknowledged delivery of "
      "this "
      "connection: the input was settled or requeued, or came on another connection";
};

NamedInput input_named_by(const SessionState& state, const Channels& channels, Channel& channel,
                          const ParsedHeader& header);
// The publish is about to take its input. If that was found by its slip, its worker may still settle it.
void take_from_worker(const NamedInput& named);
// Remembers what a hop that takes this input shows of its worker.
void note_match(const SessionState& state, const NamedInput& named, const ParsedHeader& header);
// PublishJob::running, for a hop with this header. Null: it has no slip, or takes its input by its tag.
std::unique_ptr<InputIndex::Hop> begin_running_hop(const SessionState& state, const Channels& channels,
                                                   Channel& channel, const ParsedHeader& header);
// Counts a hop on a closing channel as refused, since its worker may not know of the close yet.
void note_dropped_hop(const SessionState& state, Bytes header_payload);

}  // namespace bellhop

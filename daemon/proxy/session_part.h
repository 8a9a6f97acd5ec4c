// SessionPart holds what nearly every part of a relay works on. A part derives from it, and names the other
// parts that it calls in its constructor (session/relay.h). One thread (the session's).
#pragma once

#include "daemon/proxy/channel/channels.h"
#include "daemon/proxy/context/session_host.h"
#include "daemon/proxy/context/session_state.h"

namespace bellhop {

class SessionPart {
 public:
  // All four outlive the part.
  SessionPart(SessionState& state, SessionHost& host, SessionMemory& memory, Channels& channels)
      : state_(state), host_(host), memory_(memory), channels_(channels) {}

 protected:
  SessionState& state_;
  SessionHost& host_;
  SessionMemory& memory_;
  Channels& channels_;
};

}  // namespace bellhop

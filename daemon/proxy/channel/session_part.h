// SessionPart holds what nearly every part of a relay works on. A part derives from it, and names the other
// parts that it calls in its constructor (session/relay.h). One thread (the session's).
#pragma once

#include "daemon/base/executor.h"
#include "daemon/proxy/channel/channels.h"
#include "daemon/proxy/context/session_host.h"
#include "daemon/proxy/context/session_state.h"

namespace bellhop {

class SessionPart {
 public:
  // The references outlive the part. `executor` runs tasks on the session's thread.
  SessionPart(SessionState& state, SessionHost& host, SessionMemory& memory, Channels& channels,
              std::shared_ptr<Executor> executor)
      : state_(state), host_(host), memory_(memory), channels_(channels), executor_(std::move(executor)) {}

 protected:
  SessionState& state_;
  SessionHost& host_;
  SessionMemory& memory_;
  Channels& channels_;
  const std::shared_ptr<Executor> executor_;
};

}  // namespace bellhop

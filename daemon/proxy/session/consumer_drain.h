// ConsumerDrain watches one session's consumers during a drain, for rules 8 to 10 of end/end_rules.h. It also
// reports the deliveries that the client holds, so that all sessions serve the replies to its handlers.
//
// One thread (the session's).
#pragma once

#include "daemon/proxy/session/relay.h"
#include "daemon/proxy/session/session_io.h"

namespace bellhop {

class ConsumerDrain {
 public:
  ConsumerDrain(SessionState& session, SessionIo& io) : session_(session), io_(io) {}

  static void begin(const Relay& relay);
  // At the end of each turn. `relay` is null unless the session is running. Returns whether the client may
  // still publish a result, on any connection.
  bool advance(Relay* relay);
  // A close would lose no_ack deliveries that the broker has sent, or may still send.
  bool awaits_broker(const Relay& relay) const;

 private:
  void report(const Relay* relay);
  bool has_any_client_written(const Relay& relay);

  SessionState& session_;
  SessionIo& io_;
  uint64_t next_report_ms_ = 0, caught_up_at_ms_ = 0;
  uint64_t published_ = 0, drain_writes_ = 0, quiet_since_ms_ = 0;
  bool has_warned_ = false;
};

}  // namespace bellhop

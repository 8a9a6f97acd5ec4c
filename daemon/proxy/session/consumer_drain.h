// ConsumerDrain decides what a drain does with one session's consumers.
//
// 1. It reports the deliveries that the client holds, so that all sessions serve the replies to its handlers.
// 2. Once no client holds a delivery, it has the no_ack consumers cancelled. The broker's answer follows the
//    last message that it has sent them and forgotten. Those of temporary queues may await replies, so they
//    are cancelled only just before the close.
// 3. It keeps the session open until the client has read those messages, and no client publishes.
// 4. Late in the drain, it parks the messages that the client's socket still has no room for.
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
  // For a session that has nothing else to wait for. False: its no_ack consumers have not ended yet.
  bool finish(const Relay& relay);
  bool stops_no_ack_consumers() const;
  // A close would lose no_ack deliveries that the broker has sent, or may still send.
  bool awaits_broker(const Relay& relay) const;

 private:
  void report(const Relay* relay);
  bool is_still_writing(const Relay& relay, bool is_behind);

  SessionState& session_;
  SessionIo& io_;
  uint64_t next_report_ms_ = 0, caught_up_at_ms_ = 0;
  uint64_t published_ = 0, drain_writes_ = 0, writes_until_ms_ = 0;
  bool has_warned_ = false;
};

}  // namespace bellhop

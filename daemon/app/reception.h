// Reception: who has connected goes to who speaks its protocol.
//
//   accepted ─► greeter ─┬► AMQP ─► sessions
//                        └► HTTP ─► the HTTP door ─► sessions, as an AMQP client of theirs
//
// Main thread.
#pragma once

#include <memory>

#include "daemon/http_api/http_door.h"
#include "daemon/listen/greeter.h"
#include "daemon/proxy/session/sessions.h"

namespace bellhop {

class Reception {
 public:
  // All outlive it.
  Reception(uv_loop_t* loop, const CurrentSnapshot& current, HttpMeter& meter,
            std::shared_ptr<Mailbox> mailbox, Sessions& sessions);

  void accept(Accepted accepted);
  // HTTP clients get no more messages, and have this time to settle their leases.
  void drain(uint64_t within_ms);
  // Closes the connections that have not said anything yet.
  void close() { greeter_.close(); }
  const HttpWorkers& http_workers() const { return http_.workers(); }

 private:
  Accepted renewed(Accepted accepted) const;
  void accept_http(Accepted accepted);

  const CurrentSnapshot& current_;
  Sessions& sessions_;
  HttpDoor http_;
  Greeter greeter_;
};

}  // namespace bellhop

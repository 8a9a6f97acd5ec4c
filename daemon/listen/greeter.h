// Greeter: tells a connection's protocol by its first byte, on the main loop. So a peer that says nothing has
// no thread, no session and no place among their limits.
//
//   accepted ─► first byte: B to Z, as in GET and POST ─► HTTP
//                  │        └ anything else ─► AMQP, 1.0 if its protocol header says so
//                  └ none within handshake_timeout, or too many wait: closed
#pragma once

#include <uv.h>

#include <functional>
#include <list>

#include "daemon/listen/accepted.h"
#include "daemon/os/uv_handle.h"

namespace bellhop {

class Greeter {
 public:
  using Take = std::function<void(Accepted)>;
  // Those that wait for a first byte. When there are more, the one that waits longest is closed.
  static constexpr size_t waiting_max = 1024;

  Greeter(uv_loop_t* loop, Take amqp, Take http)
      : loop_(loop), amqp_(std::move(amqp)), http_(std::move(http)) {}
  Greeter(const Greeter&) = delete;
  Greeter& operator=(const Greeter&) = delete;

  void greet(Accepted accepted, uint64_t timeout_ms);
  // Closes those that wait.
  void close() { waiting_.clear(); }

 private:
  struct Waiting {
    Accepted accepted;
    Poll poll;
    Timer timeout;
  };
  using Place = std::list<Waiting>::iterator;

  void take(Accepted accepted, char first);
  // The descriptor leaves the loop at once: another loop may have it.
  Accepted release(Place place);

  uv_loop_t* const loop_;
  const Take amqp_, http_;
  std::list<Waiting> waiting_;  // the longest first
};

}  // namespace bellhop

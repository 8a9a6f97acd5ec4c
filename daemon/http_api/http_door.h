// HttpDoor: HTTP on the listeners, beside AMQP. One thread and one loop have all of it: the connections of
// HTTP clients, and the door's own AMQP connections into sessions of this process.
//
//   main loop: accepted, not AMQP ─► accept() ─► the door's loop ─► AMQP over a socket pair ─► session
//
// The thread begins with the first connection. Main thread, all of this class.
#pragma once

#include <functional>
#include <memory>
#include <thread>

#include "daemon/base/http_workers.h"
#include "daemon/listen/accepted.h"
#include "daemon/metrics/http_meter.h"
#include "daemon/os/mailbox.h"
#include "daemon/proxy/context/snapshot.h"

namespace bellhop {

class HttpDoor {
 public:
  // Called on the main loop, with one end of a socket pair.
  using OpenSession = std::function<void(Accepted)>;

  // `current` and `meter` outlive the door; `main_loop` is the main loop's mailbox.
  HttpDoor(const CurrentSnapshot& current, HttpMeter& meter, std::shared_ptr<Mailbox> main_loop,
           OpenSession open_session);
  // Ends all connections, and the thread.
  ~HttpDoor();
  HttpDoor(const HttpDoor&) = delete;
  HttpDoor& operator=(const HttpDoor&) = delete;

  void accept(Accepted accepted);
  // What is under way gets its answer, and new receives get 503. Leases can be settled for so long.
  void drain(uint64_t within_ms);
  // Any thread may ask them.
  const HttpWorkers& workers() const { return workers_; }

 private:
  class Inside;
  bool start();

  const CurrentSnapshot& current_;
  HttpMeter& meter_;
  const std::shared_ptr<Mailbox> main_loop_;
  const std::shared_ptr<const OpenSession> open_session_;
  HttpWorkers workers_;
  std::unique_ptr<Inside> inside_;  // the thread's, but for its mailbox
  bool has_failed_ = false, is_draining_ = false;
  std::thread thread_;
};

}  // namespace bellhop

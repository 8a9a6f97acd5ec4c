// StreamWriter: the thread that writes one virtual host's events to its stream bellhop.runs, on a connection
// of bellhop's own. The events of 50 ms make one message, so the broker has little more to do for them.
//
//     an event waits ─► connect, log in ─► declare the stream ─► send batches ─► idle for a minute ─► close
//           ▲                 │ failed                                │ lost, or a batch not taken
//           └─── up to 5 s ◄──┴───────────────────────────────────────┘
#pragma once

#include <atomic>
#include <chrono>
#include <future>
#include <string>
#include <string_view>

#include "config/config.h"
#include "daemon/broker/broker_thread.h"
#include "daemon/runs/event_batches.h"
#include "proto/result.h"

namespace bellhop {

// Its public functions are for any thread.
class StreamWriter {
 public:
  // `outlet` and `unwritten`, which bounds the batches, outlive it. Throws if there is no thread.
  StreamWriter(std::string vhost, const EventOutlet& outlet, Quota& unwritten);
  // Ends the connection wherever it stands, and counts what is left as dropped.
  ~StreamWriter();

  void add(std::string_view line);
  void drop(uint64_t events, const std::string& reason) { batches_.drop(events, reason); }
  // Sends what waits at once, and makes one more attempt at a broker that was away.
  void hurry();
  // After hurry(): until all is written, or that attempt has failed.
  void wait_until_done(std::chrono::steady_clock::time_point give_up) { is_done_.wait_until(give_up); }

 private:
  void run();
  Result<void> write();
  Result<void> log_in(BrokerClient& connection, uint64_t keep_ms);
  Result<void> serve(FrameConnection& connection, const config::Broker& at_login);

  const std::string vhost_;
  const EventOutlet& outlet_;
  EventBatches batches_;
  std::atomic<bool> is_hurried_{false};
  std::promise<void> done_;
  const std::future<void> is_done_ = done_.get_future();
  std::string undeclared_;  // its thread's: why the stream could not be declared; empty: it is there
  BrokerThread thread_;
};

}  // namespace bellhop

// StreamWriter: the thread that writes one virtual host's events to its stream bellhop.runs, on a connection
// of bellhop's own. The events of 50 ms make one message, so the broker has little more to do for them.
//
//     an event waits ─► connect, log in ─► declare the stream ─► send batches ─► idle for a minute ─► close
//           ▲                 │ failed                                │ lost, or a batch not taken
//           └─── up to 5 s ◄──┴───────────────────────────────────────┘
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>

#include "config/config.h"
#include "daemon/os/file_descriptor.h"
#include "daemon/runs/event_batches.h"
#include "proto/result.h"

namespace bellhop {

class FrameConnection;

// Its public functions are for any thread.
class StreamWriter {
 public:
  // `outlet` and `unwritten`, which bounds the batches, outlive it. Throws if there is no thread.
  StreamWriter(std::string vhost, const EventOutlet& outlet, Quota& unwritten);
  // Ends the connection wherever it stands, and counts what is left as dropped.
  ~StreamWriter();
  StreamWriter(const StreamWriter&) = delete;
  StreamWriter& operator=(const StreamWriter&) = delete;

  void add(std::string_view line);
  void drop(uint64_t events, const std::string& reason) { batches_.drop(events, reason); }
  // Sends what waits at once, and makes one more attempt at a broker that was away.
  void hurry();
  // After hurry(): until all is written, or that attempt has failed.
  void wait_until_done(std::chrono::steady_clock::time_point give_up);

 private:
  void run();
  bool wait_for_events(uint32_t pause_ms);
  Result<void> write();
  Result<std::unique_ptr<FrameConnection>> connect(const EventOutlet::Access& access);
  Result<void> serve(FrameConnection& connection, const config::Broker& at_login);
  bool lend_to_stop(int fd);

  const std::string vhost_;
  const EventOutlet& outlet_;
  EventBatches batches_;
  FileDescriptor more_, stop_;  // eventfds

  std::mutex mutex_;
  std::condition_variable changed_;
  // All under the lock.
  bool stopping_ = false, is_hurried_ = false, is_done_ = false;
  int broker_fd_ = -1;  // shut down to end a call that waits

  // Its thread's.
  size_t url_ = 0;          // the one that worked last
  std::string undeclared_;  // why the stream could not be declared; empty: it is there
  std::thread thread_;
};

}  // namespace bellhop

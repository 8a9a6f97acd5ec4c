// A connection to the broker that carries frames for a thread that waits: it sends what is in its outbox and
// gives whole frames of all channels but 0, whose few it answers itself. ControlConnection has logged it in.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "daemon/broker/control_connection.h"
#include "daemon/wire/outbox.h"
#include "proto/bytes.h"
#include "proto/frame.h"
#include "proto/result.h"

namespace bellhop {

class FrameConnection {
 public:
  // Logged in, with the heartbeat that was asked for.
  explicit FrameConnection(std::unique_ptr<ControlConnection> control);

  Outbox& out() { return out_; }
  size_t frame_bytes_max() const { return frame_bytes_max_; }
  // The broker takes no publishes for now (a memory or disk alarm).
  bool is_blocked() const { return is_blocked_; }
  // The broker closed the connection with a code from 500 on: it could not handle something that it got.
  bool has_hard_error() const { return has_hard_error_; }

  // Sends and receives. Returns when something came, when some of the outbox went out, when `wake_fd` is
  // readable, or after `timeout_ms`. Error: the connection is lost, and why.
  Result<void> wait(int wake_fd, uint64_t timeout_ms);
  // The next frame that came; good until wait(). An error as above.
  Result<std::optional<proto::Frame>> next();
  // Ends it in order, if the broker still answers.
  void close();

 private:
  using Clock = std::chrono::steady_clock;
  Result<void> keep_alive();
  Result<void> receive();
  Result<void> take_own(const proto::Frame& frame);

  const std::unique_ptr<ControlConnection> control_;
  const size_t frame_bytes_max_;
  const std::chrono::milliseconds heartbeat_;  // 0: none was agreed
  Outbox out_;
  Buffer in_;
  size_t in_begin_ = 0;
  bool is_blocked_ = false, has_hard_error_ = false;
  Clock::time_point last_sent_ = Clock::now(), last_received_ = Clock::now();
};

}  // namespace bellhop

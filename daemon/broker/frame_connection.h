// The socket of a BrokerClient, with or without TLS: it sends what is in its outbox, gives whole frames, and
// looks after heartbeats and the connection's close. One thread, which may wait.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "daemon/os/file_descriptor.h"
#include "daemon/wire/tls_stream.h"
#include "proto/frame.h"
#include "proto/method.h"

namespace bellhop {

// An error of any call means that the connection is lost, or that its thread is being stopped.
class FrameConnection {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::milliseconds answer_timeout{10'000};
  static constexpr uint32_t default_frame_bytes_max = 131072;
  static constexpr const char* invalid_data = "invalid AMQP data";

  struct Loss {
    std::string text;   // empty: it is not lost
    std::string cause;  // a few words, for a message that already says what failed
    uint16_t code = 0;  // of the broker's connection.close
  };

  // `fd` does not block. `tls` may be null. Every wait ends once `stop_fd` is readable; -1: none.
  FrameConnection(FileDescriptor fd, std::unique_ptr<TlsStream> tls, int stop_fd)
      : fd_(std::move(fd)), tls_(std::move(tls)), stop_fd_(stop_fd) {}
  ~FrameConnection();

  // How long the broker may take no bytes, or confirm no publish.
  static std::chrono::milliseconds silence_max();

  Outbox& out() { return out_; }
  // The largest frame that both sides take.
  size_t frame_bytes_max() const { return frame_bytes_max_; }
  // The broker takes no publishes for now (a memory or disk alarm).
  bool is_blocked() const { return is_blocked_; }
  // `keeps_waiting` is asked at least once a second during any wait while it is blocked. False gives up.
  void while_blocked(std::function<bool()> keeps_waiting) { keeps_waiting_ = std::move(keeps_waiting); }
  const Loss& loss() const { return loss_; }
  bool has_hard_error() const { return proto::reply::is_hard_error(loss_.code); }

  // Sends and receives. Returns when something came, when the socket takes more of the outbox, when `wake_fd`
  // is readable, or at the latest after `timeout_ms`.
  Result<void> wait(int wake_fd, uint64_t timeout_ms);
  // Gives `take` the frames that came, except those of channel 0. It returns false for a protocol error.
  Result<void> hand_over(const std::function<bool(const proto::Frame&)>& take);
  // Waits for the next frame that is no heartbeat; it is good until the next call. Nothing: none in time.
  Result<std::optional<proto::Frame>> next_frame(Clock::time_point deadline);
  // Waits until the socket has taken the outbox, or nothing for silence_max(). The next read reports a loss.
  void flush();
  // Ends it in order, if the broker still answers.
  void close(std::chrono::milliseconds timeout = answer_timeout);
  // Ends a wait in vain, and with it the connection. An alarm takes the place of `cause`.
  Error give_up(const std::string& cause);
  // For a last close().
  void ignore_stop() { stop_fd_ = -1; }

 protected:
  void set_limits(const proto::Tune& agreed);

 private:
  Error lose(std::string cause, const std::string& detail);
  bool has_unsent() const { return !out_.empty() || (tls_ != nullptr && tls_->has_unsent()); }
  Result<void> send();
  Result<void> poll(int wake_fd, uint64_t timeout_ms);
  Result<void> receive();
  proto::SplitResult split_at(size_t offset) const;
  void note_alarm(const proto::Frame& frame);
  Error on_close(Bytes payload);

  const FileDescriptor fd_;
  const std::unique_ptr<TlsStream> tls_;
  int stop_fd_;
  size_t frame_bytes_max_ = default_frame_bytes_max;
  std::chrono::milliseconds heartbeat_{0};  // 0: none was agreed
  Outbox out_;
  Buffer in_;
  size_t in_begin_ = 0;
  bool is_blocked_ = false;
  std::function<bool()> keeps_waiting_;
  Loss loss_;
  Clock::time_point last_sent_ = Clock::now(), last_received_ = Clock::now();
};

}  // namespace bellhop

#include "daemon/broker/frame_connection.h"

#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>

#include "daemon/base/fixed_wait.h"
#include "daemon/broker/blocking_connect.h"
#include "daemon/os/errno_text.h"

namespace bellhop {

namespace {

constexpr size_t read_bytes = 64 * 1024;
constexpr uint64_t blocked_poll_ms_max = 1000;
constexpr const char* socket_failure = "a socket error occurred";

}  // namespace

FrameConnection::~FrameConnection() {
  if (tls_ != nullptr) tls_->end(fd_.get());
}

std::chrono::milliseconds FrameConnection::silence_max() {
  return std::chrono::milliseconds(fixed_wait_ms("silent_broker", 60'000));
}

void FrameConnection::set_limits(const proto::Tune& agreed) {
  frame_bytes_max_ = agreed.frame_max_bytes;
  heartbeat_ = std::chrono::seconds(agreed.heartbeat_s);
}

Error FrameConnection::lose(std::string cause, const std::string& detail) {
  loss_ = {"the connection to the broker is lost: " + detail, std::move(cause)};
  return {loss_.text};
}

Error FrameConnection::give_up(const std::string& cause) {
  const std::string reason = is_blocked_ ? "the broker has a memory or disk alarm" : cause;
  loss_ = {reason, reason};
  return {reason};
}

Result<void> FrameConnection::wait(int wake_fd, uint64_t timeout_ms) {
  const Result<void> sent = send();
  return sent ? poll(wake_fd, timeout_ms) : sent;
}

void FrameConnection::flush() {
  const Clock::time_point began = Clock::now();
  while (send() && has_unsent()) {
    // The frames that came meanwhile stay unread, but one may say why the broker takes nothing.
    size_t offset = in_begin_;
    for (auto split = split_at(offset); split.status == proto::Split::frame; split = split_at(offset)) {
      note_alarm(split.frame);
      offset += split.frame.raw.size();
    }
    const uint64_t left_ms = poll_ms_until(std::max(began, last_sent_) + silence_max());
    if (left_ms == 0)
      (void)give_up("the broker has stopped reading");
    else if (!poll(-1, left_ms))
      return;
  }
}

proto::SplitResult FrameConnection::split_at(size_t offset) const {
  return proto::split_frame(Bytes(in_).subspan(offset), frame_bytes_max_,
                            proto::broker_header_frame_bytes_max);
}

void FrameConnection::note_alarm(const proto::Frame& frame) {
  if (frame.channel != 0 || frame.type != proto::frame_method) return;
  const uint32_t number = proto::method_number(frame.payload);
  if (number == proto::method::connection_blocked) is_blocked_ = true;
  if (number == proto::method::connection_unblocked) is_blocked_ = false;
}

Result<void> FrameConnection::send() {
  if (!loss_.text.empty()) return Error{loss_.text};
  if (heartbeat_.count() != 0 && Clock::now() - last_sent_ > heartbeat_ / 2 && !has_unsent())
    out_.append(proto::heartbeat_frame);
  if (!has_unsent()) return {};
  const ssize_t sent = tls_ != nullptr ? tls_->flush(fd_.get(), out_) : out_.flush(fd_.get());
  if (sent < 0) return lose(socket_failure, errno_text(errno));
  if (sent > 0) last_sent_ = Clock::now();
  return {};
}

// A broker that is silent for two heartbeats is gone, also when it takes no publishes.
Result<void> FrameConnection::poll(int wake_fd, uint64_t timeout_ms) {
  if (is_blocked_ && keeps_waiting_) {
    if (!keeps_waiting_()) return give_up("stopped");
    timeout_ms = std::min(timeout_ms, blocked_poll_ms_max);
  }
  const bool has_unread = tls_ != nullptr && tls_->has_unread();
  const int64_t ms_max = has_unread ? 0 : heartbeat_.count() != 0 ? heartbeat_.count() / 4 : poll_ms_max;
  pollfd waits[] = {{fd_.get(), static_cast<short>(has_unsent() ? POLLIN | POLLOUT : POLLIN), 0},
                    {wake_fd, POLLIN, 0},
                    {stop_fd_, POLLIN, 0}};
  if (::poll(waits, std::size(waits), static_cast<int>(std::min(timeout_ms, static_cast<uint64_t>(ms_max)))) <
      0)
    return errno == EINTR ? Result<void>() : lose(socket_failure, errno_text(errno));
  if (waits[2].revents != 0) return Error{"stopped"};
  if (has_unread || (waits[0].revents & ~POLLOUT) != 0) return receive();
  if (heartbeat_.count() != 0 && Clock::now() - last_received_ > 2 * heartbeat_)
    return lose("heartbeat timeout, connection closed", "nothing was heard from it");
  return {};
}

Result<void> FrameConnection::receive() {
  uint8_t bytes[read_bytes];
  const ssize_t got =
      tls_ != nullptr ? tls_->receive(fd_.get(), bytes, read_bytes) : ::recv(fd_.get(), bytes, read_bytes, 0);
  // EPROTO: a TLS alert, as from a broker that wants a certificate.
  if (got == 0 || (got < 0 && errno == EPROTO))
    return lose("connection closed unexpectedly", "the broker ended it");
  if (got < 0)
    return errno == EAGAIN || errno == EINTR ? Result<void>() : lose(socket_failure, errno_text(errno));
  in_.erase(in_.begin(), in_.begin() + static_cast<std::ptrdiff_t>(std::exchange(in_begin_, 0)));
  put(in_, {bytes, static_cast<size_t>(got)});
  last_received_ = Clock::now();
  return {};
}

Result<std::optional<proto::Frame>> FrameConnection::next_frame(Clock::time_point deadline) {
  while (true) {
    const proto::SplitResult split = split_at(in_begin_);
    if (split.status != proto::Split::frame) {
      // What is shorter than any frame, such as a TLS port's alert, is reported as the end that follows it.
      if (split.status == proto::Split::error && in_.size() - in_begin_ >= proto::frame_overhead_bytes)
        return lose(invalid_data, split.problem);
      if (Clock::now() >= deadline) return std::optional<proto::Frame>{};
      if (auto waited = wait(-1, poll_ms_until(deadline)); !waited) return Error{waited.error()};
      continue;
    }
    const proto::Frame& frame = split.frame;
    in_begin_ += frame.raw.size();
    if (frame.type == proto::frame_heartbeat) continue;
    const uint32_t number = frame.channel == 0 ? proto::method_number(frame.payload) : 0;
    if (number == proto::method::connection_close) return on_close(frame.payload);
    if (number == proto::method::connection_close_ok) return lose("closed", "closed");
    note_alarm(frame);
    return std::optional(frame);
  }
}

Result<void> FrameConnection::hand_over(const std::function<bool(const proto::Frame&)>& take) {
  while (true) {
    const auto frame = next_frame({});
    if (!frame) return Error{frame.error()};
    if (!frame.value()) return {};
    if (frame.value()->channel != 0 && !take(*frame.value())) return Error{"the broker broke the protocol"};
  }
}

Error FrameConnection::on_close(Bytes payload) {
  const auto decoded = proto::decode_close(payload);
  const proto::Close close = decoded ? decoded.value() : proto::Close{};
  out_.clear();
  proto::put_empty_method(out_.tail(), proto::method::connection_close_ok, 0);
  (void)send();
  const std::string cause = std::to_string(close.reply_code) + " " + std::string(close.reply_text);
  loss_ = {"the broker closed the connection: " + cause, cause, close.reply_code};
  return {loss_.text};
}

void FrameConnection::close(std::chrono::milliseconds timeout) {
  const Clock::time_point deadline = Clock::now() + timeout;
  proto::put_close(out_.tail(), proto::method::connection_close, 0,
                   {proto::reply::success, "bellhop has no more to send", 0, 0});
  while (Clock::now() < deadline && next_frame(deadline)) {
  }
}

}  // namespace bellhop

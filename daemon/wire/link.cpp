#include "daemon/wire/link.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "daemon/log/assert.h"
#include "daemon/os/process_limits.h"
#include "daemon/wire/kernel_socket.h"

namespace bellhop {
namespace {

constexpr uint32_t small_reads_before_shrink = 64;
constexpr uint64_t busy_bytes_min = 8 * 1024;  // less touches too few pages to be worth freeing

// The close of a TLS socket offers the kernel once more what is encrypted already. This does so before the
// outbox is discarded, so that those frames do not count as unsent.
void send_encrypted(Socket& socket, UnsentFrames* unsent) {
  if (unsent == nullptr || !socket.has_unsent()) return;
  Outbox nothing;
  nothing.report_to(unsent);
  socket.send(nothing);
}

}  // namespace

Link::Link(FileDescriptor fd, LinkOwner& owner, std::unique_ptr<TlsStream> tls, Bytes received)
    : Link(std::make_unique<KernelSocket>(std::move(fd), std::move(tls)), owner, received) {}

Link::Link(std::unique_ptr<Socket> socket, LinkOwner& owner, Bytes received)
    : socket_(std::move(socket)), owner_(owner) {
  if (received.empty()) return;
  capacity_ = std::max(read_bytes, received.size());
  buffer_.reset(new uint8_t[capacity_]);  // not zeroed
  std::memcpy(buffer_.get(), received.data(), received.size());
  received_bytes_ = end_ = received.size();
}

Link::~Link() {
  if (!is_closed()) close();
}

Result<void> Link::start(uv_loop_t* loop, Poll watch) {
  BELLHOP_ASSERT(!watched_ && !is_closed(), "a link starts once, and before it is closed");
  if (auto started = socket_->start(loop, std::move(watch), *this); !started) return started;
  watched_ = true;
  last_read_ms_ = last_written_ms_ = socket_->now_ms();
  update_poll();
  return {};
}

void Link::close() {
  if (is_closed()) return;
  closed_ = true;
  watched_ = false;
  if (!ended_ && write_error_.empty()) send_encrypted(*socket_, unsent_.get());
  outbox_.discard();
  socket_->close(!write_error_.empty());
}

void Link::keep_unsent(UnsentFrames::FrameBytes frame_bytes) {
  unsent_ = std::make_unique<UnsentFrames>(frame_bytes);
  outbox_.report_to(unsent_.get());
}

std::vector<Buffer> Link::take_unsent() {
  BELLHOP_ASSERT(is_closed() && unsent_ != nullptr, "only a closed link knows what it has not sent");
  outbox_.discard();
  return unsent_->take();
}

// --- in ---

void Link::pause_reading() {
  if (paused_) return;
  paused_ = true;
  update_poll();
}

void Link::resume_reading() {
  if (!paused_) return;
  paused_ = false;
  update_poll();
}

void Link::release_idle() {
  if (std::exchange(moved_bytes_, 0) >= busy_bytes_min) {
    was_busy_ = true;
    return;
  }
  if (!was_busy_ || begin_ != end_ || has_unsent()) return;
  was_busy_ = false;
  note_freed_buffers();
  socket_->release_idle();
  give_back_pages(outbox_.tail().data(), outbox_.tail().capacity());
  outbox_ = Outbox();
  outbox_.report_to(unsent_.get());
  give_back_pages(buffer_.get(), capacity_);
  buffer_.reset();
  wide_ = {};
  ahead_ = {};
  capacity_ = begin_ = end_ = 0;
  small_reads_ = 0;
}

// False: the link may not have the larger buffer.
bool Link::widen() {
  if (!wide_ && wide_quota_ != nullptr && capacity_ <= wide_read_bytes)
    wide_ = QuotaShare(*wide_quota_, wide_read_bytes);
  return static_cast<bool>(wide_);
}

// As large as the next frame or the last batch, or as small as the buffer usually needs to be.
size_t Link::next_capacity() {
  const size_t left = end_ - begin_;
  if (ahead_) {
    if (left > wide_read_bytes) return std::max(capacity_, need_bytes_);
    ahead_ = {};
    return std::max(left + read_bytes, need_bytes_);
  }
  if (need_bytes_ > read_bytes) {
    small_reads_ = 0;
    if (need_bytes_ <= wide_read_bytes / 3 && widen()) return wide_read_bytes;
    if (!wide_) return std::max(capacity_, need_bytes_);
    // A buffer of one frame's size ends where the frames do, so nothing has to be moved.
    wide_ = {};
    return std::max(left, need_bytes_);
  }
  small_reads_ = (wide_ ? end_ : left) <= read_bytes / 2 ? small_reads_ + 1 : 0;
  const bool was_batch = end_ == capacity_ && capacity_ == read_bytes && left <= read_bytes / 2;
  if (was_batch && widen()) {
    small_reads_ = 0;
    return wide_read_bytes;
  }
  if (small_reads_ <= small_reads_before_shrink) return std::max(capacity_, read_bytes);
  wide_ = {};
  return read_bytes;
}

// Moves what is left to the front.
void Link::make_room(size_t capacity) {
  const size_t left = end_ - begin_;
  if (capacity != capacity_) {
    std::unique_ptr<uint8_t[]> larger(new uint8_t[capacity]);  // not zeroed
    if (left > 0) std::memcpy(larger.get(), buffer_.get() + begin_, left);
    if (capacity_ > 2 * wide_read_bytes) give_back_pages(buffer_.get(), capacity_);
    buffer_ = std::move(larger);
    capacity_ = capacity;
  } else if (begin_ > 0 && left > 0) {
    std::memmove(buffer_.get(), buffer_.get() + begin_, left);
  }
  begin_ = 0;
  end_ = left;
}

// One recv. False: nothing more to do for this event, because the link ended, closed or has nothing to read.
// An end that follows a failed write is told by whoever called.
bool Link::read_once(const bool& is_gone) {
  make_room(next_capacity());
  if (end_ == capacity_) {  // only in drain_then_end: otherwise a full buffer is not polled for
    return false;
  }
  const ssize_t received = socket_->receive(buffer_.get() + end_, capacity_ - end_);
  if (received > 0) {
    end_ += static_cast<size_t>(received);
    moved_bytes_ += static_cast<size_t>(received);
    received_bytes_ += static_cast<size_t>(received);
    need_bytes_ = 0;
    last_read_ms_ = socket_->now_ms();
    owner_.on_bytes(*this);
    if (is_gone) return false;
    update_poll();
    return true;
  }
  if (received < 0 && (errno == EAGAIN || errno == EWOULDBLOCK)) return false;
  if (!write_error_.empty()) {
    // A TLS alert that stands before the end says more than that a write failed.
    if (received < 0 && errno == EPROTO) write_error_ = socket_->reason_of("reading failed");
    return false;
  }
  end(received == 0 ? "the peer closed the connection" : socket_->reason_of("reading failed"));
  return false;
}

Buffer Link::peek_rest() const {
  if (is_closed()) return {};
  Buffer rest(unread().begin(), unread().end());
  socket_->peek(rest);
  return rest;
}

bool Link::read_now() {
  if (is_closed()) return false;
  make_room(next_capacity());
  return read_up_to(capacity_);
}

bool Link::read_ahead(Quota* quota) {
  if (is_closed() || !socket_->has_bytes_to_read()) return true;
  // Linux reopens a closed window only when a sixteenth of the receive buffer is free, in whole packets.
  const size_t kernel_bytes = socket_->receive_buffer_bytes();
  const size_t step_bytes = std::max(kernel_bytes / 16, wide_read_bytes) / 2 + read_bytes;
  const size_t left = end_ - begin_, larger = left + 2 * step_bytes;
  const bool needs_room = quota != nullptr && capacity_ - left < step_bytes;
  if (QuotaShare share = needs_room ? QuotaShare(*quota, larger) : QuotaShare()) {
    make_room(larger);
    ahead_ = std::move(share);
    wide_ = {};
    was_busy_ = true;
  } else {
    make_room(capacity_);
  }
  read_up_to(step_bytes);
  return !needs_room || capacity_ == larger;
}

bool Link::read_up_to(size_t bytes_max) {
  if (end_ == capacity_) return false;
  const ssize_t received = socket_->receive(buffer_.get() + end_, std::min(bytes_max, capacity_ - end_));
  if (received <= 0) return false;
  received_bytes_ += static_cast<size_t>(received);
  end_ += static_cast<size_t>(received);
  need_bytes_ = 0;
  update_poll();
  return true;
}

// The socket is broken. What the peer said before (often why) is still in the kernel: it is handed up first,
// unless reading is paused.
void Link::drain_then_end(const bool& is_gone) {
  while (!paused_ && read_once(is_gone)) {
  }
  if (is_gone || ended_) return;
  end(write_error_.empty() ? "the connection broke" : write_error_);
}

void Link::end(std::string reason) {
  ended_ = true;
  if (write_error_.empty()) send_encrypted(*socket_, unsent_.get());
  outbox_.discard();
  update_poll();
  owner_.on_end(*this, std::move(reason));  // may destroy us
}

// --- out ---

ssize_t Link::send() {
  const ssize_t sent = socket_->send(outbox_);
  if (sent > 0) moved_bytes_ += static_cast<size_t>(sent);
  if (sent < 0 && errno == EFAULT) met_unreadable_bytes_ = true;
  return sent;
}

bool Link::has_unsent() const {
  return !outbox_.empty() || socket_->has_unsent();
}

void Link::flush() {
  if (is_closed() || ended_ || !write_error_.empty()) {
    outbox_.discard();
    return;
  }
  if (!has_unsent()) return;
  if (blocked_ || !watched_) {
    outbox_.own();
    blocked_ = true;
    update_poll();
    return;
  }
  const ssize_t sent = send();
  if (sent < 0) {
    // Told from the loop, so that nobody is called back from inside flush(). A broken socket is always
    // writable to poll.
    write_error_ = socket_->reason_of("writing failed");
    update_poll();
    return;
  }
  if (sent > 0) last_written_ms_ = socket_->now_ms();
  if (has_unsent()) {
    blocked_ = true;
    update_poll();
  }
}

bool Link::flush_last() {
  if (is_closed() || !has_unsent()) return true;
  // A TCP socket may have grown beyond that by itself, so the first try comes before.
  send();
  socket_->maximize_send_buffer();
  while (has_unsent() && send() > 0) {
  }
  return !has_unsent();
}

// False: the link is closed or the socket broke.
bool Link::write_pending(const bool& is_gone) {
  const ssize_t sent = send();
  if (sent < 0) {
    write_error_ = socket_->reason_of("writing failed");
    blocked_ = false;
    return false;
  }
  if (sent > 0) last_written_ms_ = socket_->now_ms();
  if (has_unsent()) return true;
  blocked_ = false;
  finish_shutdown();
  update_poll();
  owner_.on_writable_again(*this);
  return !is_gone;
}

void Link::shut_down_writes() {
  if (is_closed() || shut_wanted_) return;
  shut_wanted_ = true;
  flush();
  finish_shutdown();
}

void Link::finish_shutdown() {
  if (!shut_wanted_ || has_unsent() || blocked_ || is_closed()) return;
  socket_->shut_down_writes();
}

// --- the loop ---

void Link::update_poll() {
  if (!watched_) return;
  full_ = !has_room();
  int wanted = 0;
  if (!ended_) {
    if (!paused_ && !full_) wanted |= UV_READABLE;
    if (blocked_ || !write_error_.empty()) wanted |= UV_WRITABLE;
  }
  socket_->want(wanted);
}

void Link::on_ready(int events, const bool& is_gone) {
  if (events < 0) {
    const int error = socket_->take_error();
    errno = error != 0 ? error : EPIPE;
    if (write_error_.empty()) write_error_ = socket_->reason_of("the connection broke");
  }
  if (!write_error_.empty()) {
    drain_then_end(is_gone);
    return;
  }
  if ((events & UV_WRITABLE) != 0 && blocked_) {
    if (!write_pending(is_gone)) {
      if (!is_gone) drain_then_end(is_gone);
      return;
    }
  }
  if ((events & UV_READABLE) != 0 && may_read()) read_once(is_gone);
}

void Link::on_buffered(const bool& is_gone) {
  if (may_read()) read_once(is_gone);
  if (!is_gone) update_poll();
}

}  // namespace bellhop

#include "daemon/wire/kernel_socket.h"

#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "daemon/os/socket_address.h"
#include "daemon/wire/socket_state.h"
#include "daemon/wire/unix_socket.h"

namespace bellhop {

// --- the loop ---

Result<void> KernelSocket::start(uv_loop_t* loop, Poll watch, SocketWatcher& watcher) {
  watch_ = std::move(watch);
  if (!watch_.is_open()) {
    if (const int error = watch_.open(loop, fd_.get(), {}); error != 0)
      return Error{std::string("cannot watch a socket: ") + uv_strerror(error)};
  }
  idle_.open(uv_idle_init, loop, {&watcher});
  watch_.set_callback(
      [&handle = idle_.data()](int events) { handle.watcher->on_ready(events, handle.is_closed); });
  return {};
}

void KernelSocket::want(int events) {
  if (tls_ != nullptr && idling_ != ((events & UV_READABLE) != 0 && tls_->has_unread())) {
    idling_ = !idling_;
    if (idling_) {
      uv_idle_start(idle_.get(), on_idle);
    } else {
      uv_idle_stop(idle_.get());
    }
  }
  watch_.want(events);
}

void KernelSocket::on_idle(uv_idle_t* idle) {
  const Handle& handle = decltype(idle_)::data_of(idle);
  if (!handle.is_closed) handle.watcher->on_buffered(handle.is_closed);
}

void KernelSocket::close(bool is_broken) {
  FileDescriptor fd = std::move(fd_);
  if (tls_ != nullptr && !is_broken) tls_->end(fd.get());
  if (!idle_.is_open()) return;  // never started: there is no loop to wait for
  idle_.data().is_closed = true;
  idle_.data().closing = std::move(fd);
  idle_.close();
  watch_.close();
}

// --- bytes ---

ssize_t KernelSocket::receive(uint8_t* into, size_t bytes_max) {
  if (tls_ != nullptr) return tls_->receive(fd_.get(), into, bytes_max);
  ssize_t received = 0;
  do {
    received = ::recv(fd_.get(), into, bytes_max, 0);
  } while (received < 0 && errno == EINTR);
  return received;
}

void KernelSocket::peek(Buffer& out) const {
  int queued_bytes = 0;
  if (ioctl(fd_.get(), FIONREAD, &queued_bytes) != 0) return;
  const size_t begin = out.size();
  out.reserve(begin + static_cast<size_t>(queued_bytes));
  out.resize(begin + static_cast<size_t>(queued_bytes));
  const ssize_t peeked = recv(fd_.get(), out.data() + begin, out.size() - begin, MSG_PEEK | MSG_DONTWAIT);
  out.resize(begin + static_cast<size_t>(std::max<ssize_t>(peeked, 0)));
}

ssize_t KernelSocket::send(Outbox& outbox) {
  return tls_ != nullptr ? tls_->flush(fd_.get(), outbox) : outbox.flush(fd_.get());
}

void KernelSocket::shut_down_writes() {
  if (tls_ != nullptr) tls_->end(fd_.get());
  ::shutdown(fd_.get(), SHUT_WR);
}

std::string KernelSocket::reason_of(const char* what) const {
  if (errno == EPROTO && tls_ != nullptr && !tls_->error().empty()) return tls_->error();
  return std::string(what) + ": " + std::strerror(errno);
}

int KernelSocket::take_error() {
  return socket_option_of(fd_.get(), SO_ERROR).value_or(0);
}

// --- buffers and options ---

size_t KernelSocket::receive_buffer_bytes() const {
  return static_cast<size_t>(socket_option_of(fd_.get(), SO_RCVBUF).value_or(0));
}

void KernelSocket::maximize_send_buffer() {
  constexpr int buffer_bytes = 16 << 20;  // Linux cuts it to net.core.wmem_max
  ::setsockopt(fd_.get(), SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes);
}

std::optional<size_t> KernelSocket::widen() {
  return widen_unix_socket(fd_.get());
}

void KernelSocket::reset_at_close() {
  const ::linger at_once{1, 0};
  ::setsockopt(fd_.get(), SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
}

void KernelSocket::release_idle() {
  if (tls_ != nullptr) tls_->release_idle();
}

// --- what the kernel knows ---

bool KernelSocket::has_bytes_to_read() const {
  return bellhop::has_bytes_to_read(fd_.get());
}

size_t KernelSocket::incoming_bytes_max() const {
  return bellhop::incoming_bytes_max(fd_.get());
}

bool KernelSocket::has_peer_read_all() const {
  return bellhop::has_peer_read_all(fd_.get());
}

bool KernelSocket::is_tcp_peer_visible() const {
  return bellhop::is_tcp_peer_visible(fd_.get());
}

bool KernelSocket::retransmits_in_vain() const {
  return bellhop::retransmits_in_vain(fd_.get());
}

bool KernelSocket::has_peer_ended() const {
  return bellhop::has_peer_ended(fd_.get());
}

}  // namespace bellhop

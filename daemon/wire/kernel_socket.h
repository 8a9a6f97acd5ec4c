// KernelSocket: a descriptor on a libuv loop. It may have a TlsStream, which stands between its user and the
// kernel in both directions. One thread: the loop's.
#pragma once

#include <memory>
#include <utility>

#include "daemon/os/file_descriptor.h"
#include "daemon/wire/socket.h"
#include "daemon/wire/tls_stream.h"

namespace bellhop {

class KernelSocket final : public Socket {
 public:
  // Takes the descriptor, which must be non-blocking. `tls`: null, or a stream whose handshake is done.
  KernelSocket(FileDescriptor fd, std::unique_ptr<TlsStream> tls)
      : fd_(std::move(fd)), tls_(std::move(tls)) {}

  Result<void> start(uv_loop_t* loop, Poll watch, SocketWatcher& watcher) override;
  void want(int events) override;
  uint64_t now_ms() const override { return uv_now(idle_.get()->loop); }
  // Closing a TCP socket takes long, so the loop does that at the end of its round, behind the last writes.
  void close(bool is_broken) override;
  int fd() const override { return fd_.get(); }

  ssize_t receive(uint8_t* into, size_t bytes_max) override;
  void peek(Buffer& out) const override;
  ssize_t send(Outbox& outbox) override;
  bool has_unsent() const override { return tls_ != nullptr && tls_->has_unsent(); }
  void shut_down_writes() override;
  std::string reason_of(const char* what) const override;
  int take_error() override;

  size_t receive_buffer_bytes() const override;
  void maximize_send_buffer() override;
  std::optional<size_t> widen() override;
  void reset_at_close() override;
  void release_idle() override;

  bool has_bytes_to_read() const override;
  size_t incoming_bytes_max() const override;
  bool has_peer_read_all() const override;
  bool is_tcp_peer_visible() const override;
  bool has_peer_ended() const override;
  bool retransmits_in_vain() const override;

 private:
  // Lasts until libuv's close callback, so that a callback under way can learn of the socket's end.
  struct Handle {
    SocketWatcher* watcher;
    bool is_closed = false;
    FileDescriptor closing{};
  };
  static void on_idle(uv_idle_t* idle);

  FileDescriptor fd_;
  std::unique_ptr<TlsStream> tls_;    // null: plain
  UvHandle<uv_idle_t, Handle> idle_;  // only TLS starts it
  Poll watch_;
  bool idling_ = false;  // reads what TLS holds, which uv_poll knows nothing of
};

}  // namespace bellhop

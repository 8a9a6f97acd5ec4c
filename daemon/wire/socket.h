// Socket: what a Link needs of a connected stream socket and of the loop that watches it. KernelSocket is the
// real one, and the tests of a session put a simulated one in its place.
//
// No call waits, and none comes back into the caller. A call stands for a system call, so no frame costs one.
// One thread: the loop's.
#pragma once

#include <uv.h>

#include <cstdint>
#include <optional>
#include <string>

#include "daemon/os/uv_handle.h"
#include "daemon/wire/outbox.h"
#include "proto/result.h"

namespace bellhop {

// The loop calls these. The watcher may close or destroy the socket inside them. `is_closed` then becomes
// true, and stays valid until the call returns.
struct SocketWatcher {
  // `events` are the wanted ones that are ready, or below 0 for a broken socket.
  virtual void on_ready(int events, const bool& is_closed) = 0;
  // Reading is wanted, and TLS holds bytes that the kernel knows nothing of.
  virtual void on_buffered(const bool& is_closed) = 0;

 protected:
  ~SocketWatcher() = default;
};

class Socket {
 public:
  virtual ~Socket() = default;

  // Once. `watch` is the descriptor's on this loop, if it has one already. Error: libuv cannot watch it.
  virtual Result<void> start(uv_loop_t* loop, Poll watch, SocketWatcher& watcher) = 0;
  // UV_READABLE, UV_WRITABLE, both, or 0. Precondition of these two: the socket is started and not closed.
  virtual void want(int events) = 0;
  virtual uint64_t now_ms() const = 0;
  // Once. `is_broken`: a write has failed, so TLS need not say goodbye.
  virtual void close(bool is_broken) = 0;
  // -1 once it is closed.
  virtual int fd() const = 0;

  // As recv(2).
  virtual ssize_t receive(uint8_t* into, size_t bytes_max) = 0;
  // Appends what receive() would give, and leaves it there. Precondition: no TLS.
  virtual void peek(Buffer& out) const = 0;
  // As Outbox::flush().
  virtual ssize_t send(Outbox& outbox) = 0;
  // TLS has taken bytes that the kernel has not.
  virtual bool has_unsent() const = 0;
  // Sends FIN.
  virtual void shut_down_writes() = 0;
  // For a call that has just failed: `what`, and what errno or TLS says.
  virtual std::string reason_of(const char* what) const = 0;
  // The errno of a broken socket, or 0.
  virtual int take_error() = 0;

  virtual size_t receive_buffer_bytes() const = 0;
  // Makes the send buffer as large as the kernel allows.
  virtual void maximize_send_buffer() = 0;
  // As widen_unix_socket().
  virtual std::optional<size_t> widen() = 0;
  // Makes the close of a TCP socket a reset.
  virtual void reset_at_close() = 0;
  // Frees the empty buffers of TLS.
  virtual void release_idle() = 0;

  // These are described in socket_state.h.
  virtual bool has_bytes_to_read() const = 0;
  virtual size_t incoming_bytes_max() const = 0;
  virtual bool has_peer_read_all() const = 0;
  virtual bool is_tcp_peer_visible() const = 0;
  virtual bool has_peer_ended() const = 0;
  virtual bool retransmits_in_vain() const { return false; }
};

}  // namespace bellhop

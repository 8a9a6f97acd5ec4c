// One leg's socket on a session's loop: bytes in and bytes out; it knows no frames. It owns a Socket,
// the inbound buffer and an Outbox. The session borrows what one link read into the other link's outbox.
//
//     kernel ── recv ──► inbound buffer ── on_bytes ──► owner ── consume()
//     owner ── outbox().append/borrow ── flush() ──► one sendmsg ──► kernel
//
// Callbacks come only from the loop, never from inside flush() or another call, so an owner need not expect
// re-entry. An owner may close or destroy a link inside the link's own callbacks. One thread: the loop's.
#pragma once

#include <uv.h>

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "daemon/base/quota.h"
#include "daemon/log/assert.h"
#include "daemon/os/file_descriptor.h"
#include "daemon/wire/outbox.h"
#include "daemon/wire/socket.h"
#include "daemon/wire/tls_stream.h"
#include "daemon/wire/unsent_frames.h"
#include "proto/bytes.h"
#include "proto/result.h"

namespace bellhop {

class Link;

struct LinkOwner {
  // New bytes are in unread(). Called once a read, however many frames it holds.
  virtual void on_bytes(Link& link) = 0;
  // A flush() fell short before; now everything that waited is out.
  virtual void on_writable_again(Link& link) = 0;
  // The peer ended or the socket broke. Comes once, after the last on_bytes. The owner then closes.
  virtual void on_end(Link& link, std::string reason) = 0;

 protected:
  ~LinkOwner() = default;
};

class Link final : private SocketWatcher {
 public:
  static constexpr size_t read_bytes = 64 * 1024;
  static constexpr size_t wide_read_bytes = 256 * 1024;  // more than a Unix socket usually holds

  // The owner must outlive the link, or close() it first. `received`: bytes that were read from the socket
  // before; they are in unread() from the start, without an on_bytes.
  Link(std::unique_ptr<Socket> socket, LinkOwner& owner, Bytes received);
  // With a KernelSocket.
  Link(FileDescriptor fd, LinkOwner& owner, std::unique_ptr<TlsStream> tls = nullptr, Bytes received = {});
  // Closes if close() was not called.
  ~Link();
  Link(const Link&) = delete;
  Link& operator=(const Link&) = delete;

  // Begins to read. The outbox may be filled before. `watch`: the descriptor's on this loop, if it has one
  // already. Error: libuv cannot watch the descriptor.
  Result<void> start(uv_loop_t* loop, Poll watch = {});
  // While batches of frames fill its buffer, the link takes wide_read_bytes of `quota` for a larger
  // one. The quota outlives the link.
  void allow_wide_reads(Quota& quota) { wide_quota_ = &quota; }

  // --- in ---
  // What was received and not consumed. All bytes, consumed ones too, stay where they are until the next
  // read, that is until control returns to the loop (or until release_idle()). So they may be borrowed into
  // another link's outbox that is flushed before.
  Bytes unread() const { return {buffer_.get() + begin_, end_ - begin_}; }
  // Precondition: count <= unread().size().
  void consume(size_t count) {
    BELLHOP_ASSERT(count <= end_ - begin_, "no more is consumed than is unread");
    begin_ += count;
    wake_if_full();
  }
  // The next frame needs `need_bytes` from the start of unread(): the buffer grows to hold them before the
  // next read. The owner bounds this (frame_max). Without this call a full buffer stops reading until
  // something is consumed.
  void expect(size_t need_bytes) {
    need_bytes_ = need_bytes;
    wake_if_full();
  }
  void pause_reading();
  // The owner looks itself at what is in unread() already; on_bytes comes with the next read.
  void resume_reading();
  bool is_paused() const { return paused_; }
  // Reads once into unread(), with no callback. False: nothing came. Earlier views become invalid. It also
  // works after on_end, which does not wait until the owner has room for the peer's last bytes.
  bool read_now();
  // Like read_now(), for a paused TCP link: two calls read enough to let the peer send again. The buffer
  // grows within `quota`, which outlives the link; null allows no growth. False: the quota is used up.
  bool read_ahead(Quota* quota);
  // A copy of unread() and of what the kernel holds behind it. Empty once closed. Precondition: no TLS.
  Buffer peek_rest() const;
  // All bytes that were ever put into unread().
  uint64_t received_bytes() const { return received_bytes_; }
  // For the owner's timer. Frees the empty buffers of a link that was busy and has moved little since the
  // last call.
  void release_idle();

  // --- out ---
  Outbox& outbox() { return outbox_; }
  // Sends what waits; call it once a batch. After a short write the link keeps the rest, sends it as the
  // socket takes it, and then calls on_writable_again. on_end tells later of a broken socket.
  void flush();
  // Before close(): gives the kernel as much of what waits as it will keep for the peer. False: some is left.
  bool flush_last();
  // The socket was full at the last flush, so what is added waits: a sign to pause the other leg.
  bool is_blocked() const { return blocked_; }
  // A write failed because the kernel could not read a mapped file (EFAULT). The peer is not to blame.
  bool met_unreadable_bytes() const { return met_unreadable_bytes_; }
  // Ends our direction (FIN) once everything pending is out. Reading goes on until the peer ends too. Send
  // nothing afterwards.
  void shut_down_writes();

  // Stops everything and drops pending bytes. No callback comes afterwards.
  void close();
  // From here on the link remembers the frames that it drops. Precondition: each flush finds whole frames.
  void keep_unsent(UnsentFrames::FrameBytes frame_bytes);
  // The starts of the frames that the kernel has not taken whole, each only once. Preconditions: is_closed(),
  // and keep_unsent() was called.
  std::vector<Buffer> take_unsent();
  bool is_closed() const { return closed_; }
  bool has_ended() const { return ended_; }  // on_end has come
  // For its options and its state, also after close(). Bytes go through the link.
  Socket& socket() const { return *socket_; }
  int fd() const { return socket_->fd(); }

  // In the loop's time (uv_now): when bytes last came, and when the socket last took some.
  uint64_t last_read_ms() const { return last_read_ms_; }
  uint64_t last_written_ms() const { return last_written_ms_; }

 private:
  // Here and below, `is_gone` becomes true when the owner closes or destroys the link.
  void on_ready(int events, const bool& is_gone) override;
  void on_buffered(const bool& is_gone) override;

  void update_poll();
  void wake_if_full() {
    if (full_) update_poll();
  }
  bool may_read() const { return !ended_ && !paused_ && has_room(); }
  bool has_room() const { return end_ - begin_ < capacity_ || need_bytes_ > capacity_ || capacity_ == 0; }
  bool widen();
  size_t next_capacity();
  void make_room(size_t capacity);
  bool read_up_to(size_t bytes_max);
  ssize_t send();
  bool has_unsent() const;
  bool read_once(const bool& is_gone);
  void drain_then_end(const bool& is_gone);
  bool write_pending(const bool& is_gone);
  void finish_shutdown();
  void end(std::string reason);

  const std::unique_ptr<Socket> socket_;
  LinkOwner& owner_;
  bool watched_ = false;  // from start() until close()
  bool closed_ = false;
  bool paused_ = false;
  bool full_ = false;     // not reading because the buffer has no room
  bool blocked_ = false;  // waiting for UV_WRITABLE
  bool ended_ = false;
  bool shut_wanted_ = false;
  bool met_unreadable_bytes_ = false;
  std::string write_error_;  // told by on_end from the loop

  std::unique_ptr<uint8_t[]> buffer_;
  size_t capacity_ = 0, begin_ = 0, end_ = 0;
  size_t need_bytes_ = 0;
  uint64_t received_bytes_ = 0;
  uint32_t small_reads_ = 0;  // reads in a row that a small buffer would have served
  uint64_t moved_bytes_ = 0;  // in and out, since release_idle()
  bool was_busy_ = false;     // since its buffers were last freed
  Quota* wide_quota_ = nullptr;
  QuotaShare wide_, ahead_;               // for the buffer; at most one is held
  std::unique_ptr<UnsentFrames> unsent_;  // null without keep_unsent()
  Outbox outbox_;
  uint64_t last_read_ms_ = 0, last_written_ms_ = 0;
};

}  // namespace bellhop

// A simulated connection. bellhop has one end as its Socket, and a *peer*, which is a client or a broker,
// uses the other. bellhop's writes fill the socket while they travel or the peer does not read. The peer's
// writes always succeed, like those of a library that buffers without a limit.
#pragma once

#include <cerrno>
#include <cstring>
#include <memory>

#include "daemon/wire/socket.h"
#include "test/unit/daemon/proxy/frames.h"
#include "test/unit/daemon/proxy/model_clock.h"

namespace bellhop::test::model {

class Wire : public std::enable_shared_from_this<Wire> {
 public:
  static constexpr uint64_t third_retransmission_ms = 1400;  // after the first packet that is dropped

  Wire(Clock& clock, std::string name) : clock_(clock), name_(std::move(name)) {}

  // --- the peer's end ---
  std::function<void(const proto::Frame&)> on_frame;
  std::function<void()> after_read = [] {};  // after the frames of one read
  // bellhop has closed or shut its end, and the peer now closes its own. Without this call it does not.
  std::function<void()> on_end;
  // How long the next bytes travel. They never overtake earlier ones.
  std::function<uint64_t()> delay_to_peer_ms = [] { return 0; }, delay_from_peer_ms = [] { return 0; };
  size_t capacity_bytes = size_t{200} << 10;
  size_t read_bytes_max = SIZE_MAX;  // of one of bellhop's reads
  bool ends_unread = false;          // on_end also comes while the peer does not read
  Buffer failed_writes;              // what has arrived after bellhop's close

  // Returns the time of its arrival.
  uint64_t write(Buffer bytes) {
    return travel(in_at_ms_, delay_from_peer_ms(), [this, bytes = std::move(bytes)] {
      if (is_closed_) return put(failed_writes, bytes);
      if (clock_.wants_frames) note_frames(" > ", bytes);
      put(in_, bytes);
      signal();
    });
  }
  // Closes the peer's end, behind what it has written.
  void end() {
    is_peer_gone_ = true;
    travel(in_at_ms_, delay_from_peer_ms(), [this] {
      has_peer_ended_ = true;
      signal();
    });
  }
  // Nothing arrives any more, and bellhop is not told.
  void fall_silent() { is_silent_ = is_peer_gone_ = true; }
  // The same, but TCP retransmits what bellhop writes from now on.
  void drop_packets() {
    fall_silent();
    drops_packets_ = true;
  }
  // UINT64_MAX: no write has been dropped.
  uint64_t first_dropped_ms() const { return first_dropped_ms_; }
  // Like fall_silent(), but bellhop's calls fail.
  void reset() {
    fall_silent();
    has_peer_ended_ = is_reset_ = true;
    signal_soon();
  }
  void pause_reading() { is_reading_ = false; }
  void resume_reading() {
    is_reading_ = true;
    clock_.after(0, [self = shared_from_this()] { self->read(); });
  }
  // What bellhop has written and the peer has not had. It begins with a frame.
  Bytes unread() const { return Bytes(out_).subspan(out_begin_); }
  // What the peer has written and bellhop has not read, without what still travels.
  size_t waiting_bytes() const { return incoming().size(); }
  bool is_closed() const { return is_closed_; }
  uint64_t closed_ms() const { return closed_ms_; }
  // It did not take all of bellhop's last write.
  bool is_full() const { return is_full_; }
  bool is_shut() const { return is_shut_; }

  // --- bellhop's end ---
  std::unique_ptr<Socket> make_socket() { return std::make_unique<End>(shared_from_this()); }
  void close() {
    if (std::exchange(is_closed_, true)) return;
    closed_ms_ = clock_.now_ms;
    if (clock_.wants_frames) clock_.note_frame(name_ + " < end");
    tell_end();
  }

 private:
  class End final : public Socket {
   public:
    explicit End(std::shared_ptr<Wire> wire) : wire_(std::move(wire)) {}

    Result<void> start(uv_loop_t*, Poll, SocketWatcher& watcher) override {
      wire_->watcher_ = &watcher;
      return {};
    }
    void want(int events) override {
      wire_->wanted_ = events;
      wire_->signal_soon();
    }
    uint64_t now_ms() const override { return wire_->clock_.now_ms; }
    void close(bool) override { wire_->close(); }
    int fd() const override { return -1; }
    ssize_t receive(uint8_t* into, size_t bytes_max) override { return wire_->receive(into, bytes_max); }
    void peek(Buffer& out) const override { put(out, wire_->incoming()); }
    ssize_t send(Outbox& outbox) override { return wire_->send(outbox); }
    bool has_unsent() const override { return false; }
    void shut_down_writes() override {
      wire_->is_shut_ = true;
      wire_->tell_end();
    }
    std::string reason_of(const char* what) const override { return what; }
    int take_error() override { return ECONNRESET; }
    size_t receive_buffer_bytes() const override { return wire_->capacity_bytes; }
    void maximize_send_buffer() override { wire_->capacity_bytes += size_t{208} << 10; }
    std::optional<size_t> widen() override { return {}; }
    void reset_at_close() override {}
    void release_idle() override {}
    bool has_bytes_to_read() const override { return !wire_->incoming().empty(); }
    size_t incoming_bytes_max() const override { return wire_->incoming().size(); }
    bool has_peer_read_all() const override { return wire_->filled_bytes() == 0; }
    bool is_tcp_peer_visible() const override { return false; }
    bool has_peer_ended() const override { return wire_->has_peer_ended_; }
    bool retransmits_in_vain() const override {
      return now_ms() - std::min(now_ms(), wire_->first_dropped_ms_) >= third_retransmission_ms;
    }

   private:
    const std::shared_ptr<Wire> wire_;
  };

  uint64_t travel(uint64_t& arrives_at_ms, uint64_t delay_ms, Clock::Event arrival) {
    arrives_at_ms = std::max(arrives_at_ms, clock_.now_ms + delay_ms);
    clock_.after(arrives_at_ms - clock_.now_ms, [self = shared_from_this(), arrival = std::move(arrival)] {
      if (!self->is_silent_) arrival();
    });
    return arrives_at_ms;
  }

  Bytes incoming() const { return Bytes(in_).subspan(in_begin_); }
  size_t filled_bytes() const { return unread().size() - (is_reading_ ? arrived_bytes_ : 0); }
  int ready_events() const {
    if (is_closed_) return 0;
    return wanted_ & ((has_peer_ended_ || in_begin_ != in_.size() ? UV_READABLE : 0) |
                      (has_peer_ended_ || filled_bytes() < capacity_bytes ? UV_WRITABLE : 0));
  }
  // Like poll(2), it tells of a ready socket again and again.
  void signal() {
    if (const int events = ready_events(); events != 0) watcher_->on_ready(events, is_closed_);
    signal_soon();
  }
  void signal_soon() {
    if (ready_events() == 0 || std::exchange(is_signal_planned_, true)) return;
    clock_.after(0, [self = shared_from_this()] {
      self->is_signal_planned_ = false;
      self->signal();
    });
  }

  ssize_t receive(uint8_t* into, size_t bytes_max) {
    const size_t count = std::min({bytes_max, read_bytes_max, incoming().size()});
    if (count == 0) {
      errno = is_reset_ ? ECONNRESET : EAGAIN;
      return has_peer_ended_ && !is_reset_ ? 0 : -1;
    }
    std::memcpy(into, incoming().data(), count);
    in_begin_ += count;
    if (in_begin_ == in_.size()) in_.resize(in_begin_ = 0);
    return static_cast<ssize_t>(count);
  }
  ssize_t send(Outbox& outbox) {
    if (has_peer_ended_ || is_closed_) {
      if (!is_full_) take(outbox, SIZE_MAX);  // as if the end had come a moment later
      outbox.discard();
      errno = EPIPE;
      return -1;
    }
    const size_t count = take(outbox, capacity_bytes - std::min(capacity_bytes, filled_bytes()));
    is_full_ = !outbox.empty();
    outbox.own();
    if (count == 0) return 0;
    if (drops_packets_) first_dropped_ms_ = std::min(first_dropped_ms_, clock_.now_ms);
    if (clock_.wants_frames) noted_bytes_ += note_frames(" < ", Bytes(out_).subspan(noted_bytes_));
    travel(out_at_ms_, delay_to_peer_ms(), [this, count] {
      arrived_bytes_ += count;
      read();
    });
    return static_cast<ssize_t>(count);
  }
  size_t take(Outbox& outbox, size_t bytes_max) {
    size_t count = 0;
    while (!outbox.empty() && count < bytes_max) {
      const Bytes front = outbox.front().first(std::min(outbox.front().size(), bytes_max - count));
      put(out_, front);
      count += front.size();
      outbox.drop_taken(front.size());
    }
    return count;
  }
  void tell_end() {
    travel(out_at_ms_, delay_to_peer_ms(), [this] {
      has_end_arrived_ = true;
      read();
    });
  }
  void read() {
    // bellhop answers a foreign protocol with its own header, and nothing else.
    while (is_reading_ && !is_peer_gone_ && !as_text(unread()).starts_with("AMQP")) {
      const proto::SplitResult split = proto::split_frame(unread().first(arrived_bytes_), frame_bytes_max);
      if (split.status == proto::Split::error) FAIL("bellhop has written no frame: " << split.problem);
      if (split.status == proto::Split::need_more) break;
      out_begin_ += split.frame.raw.size();
      arrived_bytes_ -= split.frame.raw.size();
      on_frame(split.frame);
    }
    if (out_begin_ == out_.size()) out_.resize(out_begin_ = noted_bytes_ = 0);
    if (!is_peer_gone_) after_read();
    if (on_end && has_end_arrived_ && !is_peer_gone_ && (is_reading_ || ends_unread)) {
      on_end();
      if (!is_peer_gone_) end();
    }
    signal_soon();
  }

  // Returns the bytes of the whole frames.
  size_t note_frames(const char* direction, Bytes bytes) {
    constexpr size_t shown_bytes_max = 60;
    Bytes rest = bytes;
    if (as_text(rest).starts_with("AMQP")) rest = rest.subspan(sizeof proto::protocol_header);
    for (;;) {
      const proto::SplitResult split = proto::split_frame(rest, frame_bytes_max);
      if (split.status != proto::Split::frame) return bytes.size() - rest.size();
      std::string text = shown(split.frame.raw).substr(0, shown_bytes_max);
      std::ranges::replace_if(text, [](char each) { return each < ' ' || each > '~'; }, '?');
      const auto hash = static_cast<uint32_t>(std::hash<std::string_view>{}(as_text(split.frame.raw)));
      clock_.note_frame(name_ + direction + text + " #" + std::to_string(hash));
      rest = rest.subspan(split.frame.raw.size());
    }
  }

  static constexpr size_t frame_bytes_max = size_t{1} << 20;

  Clock& clock_;
  const std::string name_;
  SocketWatcher* watcher_ = nullptr;
  int wanted_ = 0;
  Buffer in_, out_;  // from the peer, and to it
  size_t in_begin_ = 0, out_begin_ = 0, noted_bytes_ = 0;
  size_t arrived_bytes_ = 0;               // of unread()
  uint64_t in_at_ms_ = 0, out_at_ms_ = 0;  // when the latest bytes arrive
  uint64_t closed_ms_ = UINT64_MAX, first_dropped_ms_ = UINT64_MAX;
  bool is_closed_ = false, is_shut_ = false, is_full_ = false, has_end_arrived_ = false;
  bool is_reading_ = true, is_peer_gone_ = false, has_peer_ended_ = false;
  bool is_silent_ = false, drops_packets_ = false, is_reset_ = false, is_signal_planned_ = false;
};

}  // namespace bellhop::test::model

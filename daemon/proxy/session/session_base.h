// SessionBase: what a session has whichever protocol it speaks: its place on a loop, the two sockets, the
// timer and the heartbeats. Session (session.h) adds the turns of AMQP 0-9-1, and amqp10::Connection those of
// AMQP 1.0.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "daemon/listen/accepted.h"
#include "daemon/proxy/session/heartbeat.h"
#include "daemon/proxy/session/lifecycle.h"
#include "daemon/proxy/session/session_loop.h"

namespace bellhop {

class SessionBase : protected LinkOwner, protected SessionIo {
 public:
  // A session is made on the main thread. It takes the descriptor, and begins.
  struct Start {
    Shared& shared;  // outlives the session
    std::unique_ptr<SessionLoop> loop;
    Accepted accepted;
    uint64_t id;
    std::string refusal;  // when not empty, what the client is told instead of being served
    // Called once, from the session's thread, as its last act: the session is then to be destroyed, and not
    // before.
    std::function<void(uint64_t id)> ended;
  };

  virtual ~SessionBase() = default;

  // Any thread, like all public functions. Makes a turn, which begins with that.
  void look_at_configuration();
  // These are Lifecycle's.
  void drain();
  void stop(std::string why, uint64_t within_ms);
  LogFields what_is_unsettled() { return lifecycle().what_is_unsettled(); }
  bool is_leaving() { return lifecycle().is_leaving(); }
  bool has_working_handler() { return lifecycle().has_working_handler(); }
  bool is_orphaned() { return lifecycle().is_orphaned(); }
  GuestWait guest_wait() { return lifecycle().guest_wait(); }

  bool is_tcp() const { return tcp_ != nullptr; }
  // It counts towards limits.sessions: it is neither refused nor the HTTP front end's.
  bool is_counted() const { return is_counted_; }

 protected:
  static constexpr size_t outbox_bytes_high = 256 * 1024;  // more waits for one leg: the other is not read
  // With a full outbox each: then the loop's other sessions have their turns.
  static constexpr int rounds_max = 8;
  static constexpr uint64_t unread_client_check_ms = 250;  // whether it is still there
  static bool is_backed_up(const std::unique_ptr<Link>& link) {
    return link != nullptr && link->outbox().pending() >= outbox_bytes_high;
  }

  explicit SessionBase(Start start);
  // The last step of a constructor: from here on the loop's thread uses the session.
  void begin_soon();

  virtual Lifecycle& lifecycle() = 0;
  virtual void turn() = 0;
  // Before the turn that the timer makes.
  virtual void tick() = 0;
  virtual void on_connected(Result<Connected> result) = 0;
  // Destroys all that holds the session's memory or uses its sockets.
  virtual void destroy_parts() = 0;

  void on_writable_again(Link&) final { turn(); }
  uint64_t now_ms() const final { return loop_->now_ms(); }
  // The one place that arms the timer.
  void wake_within(uint64_t ms) final;
  // Asks for another turn behind those of the loop's other sessions. A timer without delay would run again
  // before any of them is read. Any thread.
  void post_turn() {
    mailbox_->post([] {});
  }
  bool reads_client() const override { return !client_->is_paused(); }
  void close_connection(uint16_t code, const std::string& text, uint32_t method) final {
    lifecycle().close(code, text, method);
  }
  void cut_client_off(const std::string& reason) final { lifecycle().cut_client_off(reason); }
  bool has_unread_input() const final;
  void check_no_ack_read() final;
  bool sees_client_socket() const final;
  // Before the close of the client's socket.
  void flush_no_ack();
  uint64_t client_write_position() const final;
  uint64_t client_burst_ms() const final { return 50; }
  bool has_handled_client_up_to(uint64_t position) override;
  uint64_t client_read_position() const { return client_->received_bytes() - client_->unread().size(); }
  void start_heartbeat(Side side, uint16_t interval_s) final;
  void connect(const Snapshot& snapshot, bool one_round) final;
  void cancel_connect() final { connector_.reset(); }
  Result<void> attach_broker(Connected& connected) final;
  std::vector<Buffer> take_unsent_frames() final {
    return broker_ != nullptr ? broker_->take_unsent() : std::vector<Buffer>{};
  }
  void release() override;

  Link* link_of(Side side) const { return (side == Side::client ? client_ : broker_).get(); }
  void set_reading(Link& link, bool wanted, Heartbeat& heartbeat) {
    if (!wanted && &link == client_.get()) wake_within(unread_client_check_ms);
    if (!wanted) return link.pause_reading();
    if (!link.is_paused()) return;
    link.resume_reading();
    heartbeat.resumed(now_ms());
  }
  // Reads more of a client that is gone, and asks for a turn if there is any. False: that was all.
  bool read_gone_socket();
  // For a relay that yields.
  void let_broker_speak();

  // A session keeps this configuration alive: its listener and its broker's URL point into it.
  const std::shared_ptr<const config::Config> opened_with_;
  const config::TcpListen* const tcp_;  // null: the client came by a Unix socket
  const bool is_counted_;
  const std::string refusal_, peer_;
  const std::unique_ptr<SessionLoop> loop_;
  const std::shared_ptr<Executor> mailbox_;  // other threads' way in; outlives the relay
  SessionState state_;
  SessionMemory memory_;
  std::unique_ptr<Link> client_, broker_;
  SessionLoop::Connecting connector_;
  Heartbeat client_heartbeat_{Heartbeat::client_silent_intervals}, broker_heartbeat_;

 private:
  void begin();
  void on_timer();
  void check_unread_client();
  void destroy();

  std::function<void(uint64_t)> ended_;
  FileDescriptor fd_;  // until the client's link has it
  const std::string received_;
  uint64_t next_tick_ms_ = 0;
  bool yield_posted_ = false;
  bool has_client_ended_unread_ = false;  // its last bytes may still be in its own socket
};

}  // namespace bellhop

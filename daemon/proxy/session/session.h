// Session: one client connection and its broker connection, on the loop that it is given (ARCHITECTURE.md, "A
// session stays on one loop"). It owns the sockets and the timer, splits frames, and applies back-pressure.
// Lifecycle decides how the session ends, Upstream talks to the broker, and Relay works on the channels.
//
// Every event of the loop (bytes read, posted work, time) is followed by one turn: all whole frames are
// handled, each leg is flushed once, and what may be read next is decided. Everything a session owns is
// touched by its loop's thread alone. Other sessions are on the same loop: nothing here may wait.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "daemon/listen/accepted.h"
#include "daemon/os/loop_thread.h"
#include "daemon/os/uv_handle.h"
#include "daemon/proxy/session/heartbeat.h"
#include "daemon/proxy/session/second_leg.h"
#include "daemon/proxy/session/spooling_upstream.h"
#include "daemon/wire/link.h"

namespace bellhop {

class Session final : private LinkOwner, private SessionIo {
 public:
  // Main thread. Takes the descriptor, and begins. `shared` outlives the session. `refusal`, when not empty,
  // is what the client is told instead of being served. `ended` is called once, from the session's thread, as
  // its last act: the session is then to be destroyed, and not before.
  Session(Shared& shared, std::shared_ptr<LoopThread> loop, Accepted accepted, uint64_t id,
          std::string refusal, std::function<void(uint64_t id)> ended);

  // Any thread, like all public functions. Makes a turn, which begins with that.
  void look_at_configuration();
  // These four are Lifecycle's.
  void drain();
  void stop(std::string why, uint64_t within_ms);
  LogFields what_is_unsettled() const { return lifecycle_.what_is_unsettled(); }
  bool is_leaving() const { return lifecycle_.is_leaving(); }

  const std::shared_ptr<LoopThread>& loop() const { return loop_; }
  bool is_tcp() const { return is_tcp_; }
  // It counts towards limits.sessions: it is neither refused nor the HTTP front end's.
  bool is_counted() const { return is_counted_; }

 private:
  using State = Lifecycle::State;

  void on_bytes(Link& link) override;
  void on_writable_again(Link&) override { turn(); }
  void on_end(Link& link, std::string reason) override;

  uint64_t now_ms() const override { return uv_now(loop_->loop()); }
  void wake_within(uint64_t ms) override;
  std::optional<size_t> widen_client_socket() override;
  void close_connection(uint16_t code, const std::string& text, uint32_t method) override {
    lifecycle_.close(code, text, method);
  }
  void cut_client_off(const std::string& reason) override { lifecycle_.cut_client_off(reason); }
  SecondConnection* second_connection(PrivateChannel& first) override;
  Outbox& outbox(Side side) override { return link_of(side)->outbox(); }
  void flush(Side side) override { link_of(side)->flush(); }
  void start_heartbeat(Side side, uint16_t interval_s) override;
  void close_socket(Side side) override;
  void shut_down_client() override { client_->shut_down_writes(); }
  void connect(const Snapshot& snapshot, bool one_round) override;
  void cancel_connect() override { connector_.reset(); }
  Result<void> attach_broker(Connected& connected) override;
  void on_new_secret(std::string_view password) override;
  void release() override;

  Link* link_of(Side side) const { return (side == Side::client ? client_ : broker_).get(); }
  Relay* relay() const { return lifecycle_.relay(); }
  void begin();
  void destroy();
  void tick();
  void beat();

  void turn();
  void greet();
  bool run_round();
  bool run_client();
  void on_client_connection_frame(const proto::Frame& frame);
  bool run_broker();
  bool may_pump() const;
  bool pump_relay();
  bool pump_spooling();
  void read_gone_client();

  bool client_may_advance() const;
  bool broker_may_advance() const;
  bool has_room_for_client() const;
  void decide_reading();

  // A session keeps this configuration alive: its listener and its broker's URL point into it.
  const std::shared_ptr<const config::Config> opened_with_;
  const bool is_tcp_, is_counted_;
  const std::string refusal_;
  std::function<void(uint64_t)> ended_;
  const std::shared_ptr<LoopThread> loop_;
  FileDescriptor fd_;                       // until the client's link has it
  const std::shared_ptr<Mailbox> mailbox_;  // other threads' way in; outlives the relay
  SessionState state_;
  SessionMemory memory_;
  std::unique_ptr<Link> client_, broker_;
  std::unique_ptr<Connector> connector_;
  std::unique_ptr<Upstream> upstream_;
  SpoolingUpstream* const spooling_;  // upstream_ if it spools, else null: for calls that are not virtual
  Lifecycle lifecycle_;
  std::unique_ptr<SecondLeg> second_;  // null until the first copy or park

  Timer timer_;
  uint64_t next_tick_ms_ = 0;
  Heartbeat client_heartbeat_, broker_heartbeat_;
  bool stalled_ = false;  // a client frame waits for a limit
  bool yield_posted_ = false;
};

}  // namespace bellhop

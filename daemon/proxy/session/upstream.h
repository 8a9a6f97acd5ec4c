// Upstream: a session's connection to the broker. It connects, runs the handshake, dispatches the broker's
// frames and closes. This class is the direct upstream: the relay writes to the broker's socket, and the
// client's connection ends with the broker. SpoolingUpstream outlasts the broker.
//
//   none ─► open ─► close_sent ─► closed        with a spool also: none, open ─► away ◄─► rejoining ─► open
//
// It has no socket. One thread (the session's). No frame of a channel costs a virtual call.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "daemon/proxy/session/broker_secret.h"
#include "daemon/proxy/session/handshake.h"
#include "daemon/proxy/session/lifecycle.h"

namespace bellhop {

class Upstream : public BrokerLeg {
 public:
  enum class State { none, open, away, rejoining, close_sent, closed };
  // The references outlive the upstream. `executor` runs tasks on the session's thread.
  struct Parts {
    SessionState& session;
    SessionMemory& memory;
    SessionIo& io;
    Lifecycle& lifecycle;
    std::shared_ptr<Executor> executor;
    const config::TcpListen* tcp;  // null: the client came by a Unix socket
  };

  explicit Upstream(Parts parts)
      : session_(parts.session),
        memory_(parts.memory),
        io_(parts.io),
        lifecycle_(parts.lifecycle),
        executor_(std::move(parts.executor)),
        tcp_(parts.tcp) {}
  virtual ~Upstream() = default;

  static bool allows(State from, State to);
  State state() const { return state_; }
  // From Lifecycle::State::handshake on.
  Handshake& handshake() { return *handshake_; }
  // The broker's open-ok waits for bellhop's own declarations or for late publishes, and its later frames
  // wait behind it.
  bool holds_open_ok() const { return !held_open_ok_.empty(); }

  // The URL of the open connection, in the configuration that counts now.
  Result<const config::BrokerUrl*> url_in(const config::Broker& broker) const;
  // How another connection logs in as this one did. `url` is one of `broker`.
  Result<ClientLogin::Terms> login_again(const config::Broker& broker, const config::BrokerUrl& url) const;

  // The client has sent its protocol header.
  virtual void connect();
  virtual void on_connected(Result<Connected> result);
  // False: the broker broke the protocol.
  bool on_frame(const proto::Frame& frame) {
    if (frame.channel != 0) return on_channel_frame(frame);
    on_connection_frame(frame);
    return true;
  }
  // `unread` begins with the bytes at fault.
  virtual void on_protocol_error(const std::string& problem, Bytes unread);
  // The socket has ended, or the broker's heartbeats have.
  virtual void on_lost(const std::string& reason);
  void on_new_configuration();
  // The client's connection.update-secret, where its login was passed on.
  void pass_secret_on(const proto::Frame& frame);
  // At each tick while holds_open_ok().
  void poll_open_ok();

  bool is_open() const final { return state_ == State::open; }
  bool is_over() const final { return state_ == State::none || state_ == State::closed; }
  bool is_settled() const override { return true; }
  bool has_unsent_publishes() const override;
  void close(uint64_t wait_ms) override;
  void drop() override;

 protected:
  void move_to(State next);
  Deadlines& deadlines() { return lifecycle_.deadlines(); }
  Result<void> attach(Connected& connected, const config::Broker& broker);
  void detach();
  void begin_handshake(Outbox& to_broker, const config::BrokerUrl& url);
  bool awaits_late_publishes(LateSenders::Target target);
  bool hold_open_ok(const proto::Frame& frame);
  void open_session();
  bool on_channel_frame(const proto::Frame& frame);
  void on_connection_frame(const proto::Frame& frame);

  virtual void on_opening_frame(const proto::Frame& frame);
  // A broker has opened the session's virtual host.
  virtual void on_joined(const BrokerGreeting& greeting);
  // bellhop has yet to make declarations that the session may need.
  virtual bool awaits_declarations() { return session_.shared.control.holds_clients(session_.vhost); }
  virtual Outbox& relay_outbox() { return io_.outbox(Side::broker); }
  virtual void on_blocked(Bytes frame) { pass_down(frame); }
  // True: the session goes on without the broker, or ends by itself with 320 and `text`.
  virtual bool survive_loss(const std::string& /*text*/) { return false; }
  // The broker closes the connection, and not because it shuts down.
  virtual void on_rejected() {}
  // The connection has ended, and no other follows: counts the publishes that it has not sent.
  virtual void report_unsent();

  SessionState& session_;
  SessionMemory& memory_;
  SessionIo& io_;
  Lifecycle& lifecycle_;
  const std::shared_ptr<Executor> executor_;
  std::string broker_name_ = "away";

 private:
  bool must_hold_open_ok();
  void pass_down(Bytes frame);
  void on_close(const proto::Frame& frame);

  const config::TcpListen* const tcp_;
  State state_ = State::none;
  std::optional<Handshake> handshake_;
  BrokerSecret secret_;
  Buffer held_open_ok_;
};

}  // namespace bellhop

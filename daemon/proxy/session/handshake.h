// Handshake: the interleaved opening of both legs (docs/internals/decisions.md, "The handshake is
// interleaved"). Server and client properties pass verbatim, the latter with one more
// (broker/sidecar_info.h); credentials are replaced when the configuration has some, or has a client
// certificate and the broker offers SASL EXTERNAL; tune is adjusted so that bellhop keeps one channel for
// itself, and the broker's leg has the broker's frame_max whatever the client chooses.
//
//   broker            bellhop             client
//     start ─────────────────────────────► start
//     start-ok ◄──── credentials ───────── start-ok
//     tune ───────── channel_max − 1 ────► tune
//     tune-ok ◄───── channel_max + 1 ───── tune-ok
//     open ◄──────── vhost mapped ──────── open
//     open-ok ───────────────────────────► open-ok
//
// tune-ok has no answer, so it waits and goes up together with open.
//
// One thread (the session's).
#pragma once

#include <string>

#include "daemon/proxy/context/session_host.h"
#include "daemon/proxy/context/session_state.h"
#include "daemon/proxy/offline/rejoin.h"
#include "daemon/wire/outbox.h"
#include "proto/method.h"

namespace bellhop {

inline constexpr size_t handshake_frame_bytes_max = 128 * 1024;

// 0 for a frame that is no method.
inline uint32_t method_of(const proto::Frame& frame) {
  return frame.type == proto::frame_method ? proto::method_number(frame.payload) : 0;
}

class Handshake {
 public:
  // `tcp` is null for a client of a Unix socket. All outlive the handshake.
  Handshake(SessionState& state, SessionHost& host, Outbox& to_client, Outbox& to_broker,
            const config::BrokerUrl& url, const config::TcpListen* tcp)
      : state_(state), host_(host), to_client_(to_client), to_broker_(to_broker), url_(url), tcp_(tcp) {}

  // Frames of channel 0 but for connection.close and close-ok, which the lifecycle handles. A wrong one
  // closes the connection.
  void on_client(const proto::Frame& frame);
  void on_broker(const proto::Frame& frame);

  // The next step is the client's. What it sends earlier is to wait.
  bool awaits_client() const {
    return step_ == Step::start_ok || step_ == Step::tune_ok || step_ == Step::open || challenged_;
  }
  // The broker said its start, and the client has it: from here on this broker is the client's.
  bool has_begun() const { return step_ != Step::start; }
  bool is_done() const { return step_ == Step::done; }
  // The client's own credentials went to the broker.
  bool passed_login_on() const { return passes_on_; }
  bool is_py_amqp() const { return is_py_amqp_; }
  uint16_t client_heartbeat_s() const { return client_heartbeat_s_; }
  uint16_t broker_heartbeat_s() const { return broker_heartbeat_s_; }
  const std::string& vhost() const { return vhost_; }
  const std::string& client_user() const { return client_user_; }

  // What another connection is told to log in as this one has, at `url` of `broker`: the client's own login
  // if that was passed on. Error: it cannot be repeated. Precondition: awaits_open_ok() or is_done().
  Result<ClientLogin::Terms> terms_again(const config::Broker& broker, const config::BrokerUrl& url) const;
  // The client, whose login was passed on, has a new password (connection.update-secret).
  void set_client_secret(std::string_view password);

  // --- only with a spool ---
  // As on_broker(), for a method that bellhop says in the place of a broker that is away.
  void play_broker(Bytes method);
  bool awaits_open_ok() const { return step_ == Step::open_ok; }
  const BrokerGreeting& greeting() const { return greeting_; }
  // The client has announced the capability connection.blocked.
  bool client_takes_blocked() const { return client_takes_blocked_; }
  // What another broker is told to open the same connection. Precondition: awaits_open_ok() or is_done().
  Rejoin::Terms terms(const std::string& user, const std::string& password) const;

 private:
  enum class Step { start, start_ok, tune, tune_ok, open, open_ok, done };

  void move_to(Step next);
  void on_start_ok(const proto::Frame& frame);
  void log_in(proto::StartOk& start_ok, const std::string& mechanism, const std::string& response);
  bool offers(const std::string& mechanism) const;
  void on_tune(const proto::Tune& offered);
  void on_tune_ok(const proto::Tune& chosen);
  void on_open(const proto::Frame& frame);
  void unexpected(const proto::Frame& frame, const char* from);

  SessionState& state_;
  SessionHost& host_;
  Outbox& to_client_;
  Outbox& to_broker_;
  const config::BrokerUrl& url_;
  const config::TcpListen* tcp_;
  Step step_ = Step::start;
  bool challenged_ = false;  // connection.secure went down, secure-ok is awaited
  std::string mechanisms_;   // the broker's, with a blank between two; only if bellhop may log in itself
  bool passes_on_ = false;
  bool is_py_amqp_ = false;
  std::string passed_mechanism_, passed_response_;  // no mechanism: the login took a challenge
  proto::Tune offered_;                             // to the client
  uint16_t broker_heartbeat_offer_s_ = 0;
  uint16_t client_heartbeat_s_ = 0, broker_heartbeat_s_ = 0;
  std::string vhost_, client_user_;
  proto::Tune tune_ok_;  // to the broker
  // Kept only with a spool.
  BrokerGreeting greeting_;
  Buffer client_properties_;
  bool client_takes_blocked_ = false;
};

}  // namespace bellhop

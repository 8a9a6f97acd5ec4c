// SecondLeg: the socket of a session's SecondConnection, with its heartbeats. It connects to the address of
// the session's first connection, whose node knows at once what the session has declared. A session makes it
// at its first copy or park. The leg for late publishes takes any node. One thread (the session's).
#pragma once

#include <functional>
#include <memory>

#include "daemon/proxy/republish/second_connection.h"
#include "daemon/proxy/session/heartbeat.h"
#include "daemon/proxy/session/session_loop.h"
#include "daemon/proxy/session/upstream.h"

namespace bellhop {

class SecondLeg final : private LinkOwner, private SecondConnection::Io {
 public:
  // The references outlive the last call. `turn` runs a turn of the session, which may close() this leg.
  struct Parts {
    SessionLoop& loop;
    const SessionState& session;
    SessionHost& host;
    const Upstream& upstream;
    const std::unique_ptr<Link>& first_link;
    PrivateChannel* first_channel;  // null: the leg is for late publishes
    std::function<void()> turn;
  };

  explicit SecondLeg(Parts parts)
      : parts_(std::move(parts)), connection_(parts_.session, parts_.host, *this, parts_.first_channel) {}

  SecondConnection& connection() { return connection_; }
  // Advances the connection and flushes it. `session_ends` is SecondConnection::advance()'s.
  void end_turn(bool session_ends);
  void release_idle();
  // The session is over: no callback comes any more.
  void close() { connection_.abandon(); }

 private:
  Result<ClientLogin::Terms> connect() override;
  void disconnect() override;
  void on_bytes(Link& link) override;
  void on_writable_again(Link&) override {}
  void on_end(Link& link, std::string reason) override;

  Result<ClientLogin::Terms> terms_at(const config::BrokerUrl& url) const;
  void on_connected(Result<Connected> result);
  void handle_frames();
  bool has_link() const { return link_ != nullptr && !link_->is_closed(); }

  const Parts parts_;
  std::shared_ptr<const config::Config> config_;  // the connector points into it
  SessionLoop::Connecting connector_;
  std::unique_ptr<Link> link_;
  Heartbeat heartbeat_;
  SecondConnection connection_;
};

}  // namespace bellhop

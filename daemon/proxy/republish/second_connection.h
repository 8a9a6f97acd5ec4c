// SecondConnection: the broker connection on which a session publishes its parks, its own hops and the
// copies of failed deliveries. During a memory or disk alarm RabbitMQ stops reading a connection that
// publishes. On the client's connection, one retry would stop the acknowledgements that could end the alarm.
//
//   closed ──post──► connecting ──► logging_in ──► open ──idle, or the session ends──► closing ──► closed
//
// 1. If it cannot be opened, its messages go to the private channel of the client's connection, and so do
//    all others for a minute.
// 2. If it is lost, unconfirmed messages are sent again on a new one. A second loss within a minute counts
//    as 1. A question is not asked again: it is nacked, with the reason for the loss.
// 3. A session that ends does not wait for a login with a message that only bellhop has.
// 4. It closes after a minute without work, or after a second if it has only carried a question.
// 5. It cannot be opened if the client logged in with a SASL mechanism in which the broker sends a challenge,
//    if the broker refuses the login or is at a connection limit, or if a reload has removed the broker URL
//    or the user of the client's connection.
// 6. A queue's session also sends the results of its leases here, and one of those may be what ends the
//    connection. So in place of 2, it sends the unconfirmed messages again one at a time, and nacks the one
//    with which the connection is lost again.
// 7. There, a message that the broker may refuse waits for the confirms before it (PrivateChannel::Item). It
//    stops waiting after half a second of silence, since one destination that hangs must not stop the others.
//
// A session that has lost its first connection has another of these for its late publishes. That one forgets
// its messages when it is lost, and its owner decides when to connect.
//
// It has no socket. One thread (the session's).
#pragma once

#include <list>
#include <optional>
#include <string>

#include "daemon/broker/client_login.h"
#include "daemon/broker/private_channel.h"
#include "daemon/proxy/context/session_host.h"
#include "daemon/proxy/context/session_state.h"
#include "daemon/wire/outbox.h"

namespace bellhop {

class SecondConnection {
 public:
  // The socket. No call comes back into the caller.
  class Io {
   public:
    // Begins to connect, and gives the session's login and limits. on_connected() or on_lost() follows,
    // unless disconnect() comes first. Error: the session cannot log in once more.
    virtual Result<ClientLogin::Terms> connect() = 0;
    virtual void disconnect() = 0;

   protected:
    ~Io() = default;
  };

  // Less than a close waits for copies, which then have time to go the other way.
  static constexpr uint64_t opening_ms_max = 3000;
  static constexpr uint64_t idle_ms_max = 60'000, question_idle_ms_max = 1000, pause_ms = 60'000;

  // `first` is the private channel of the client's connection, or null for late publishes. All outlive the
  // last call.
  SecondConnection(const SessionState& state, SessionHost& host, Io& io, PrivateChannel* first)
      : state_(state), host_(host), io_(io), first_(first) {}

  // As PrivateChannel::post(), for a publish. `is_last_copy`: the broker has forgotten the message.
  void post(PrivateChannel::Item item, bool is_last_copy);
  // As PrivateChannel::close_when_idle().
  void renew_channel();
  // No further question is expected. A connection that has only asked then closes at the end of the turn.
  void end_questions() {
    if (is_open() && !has_published_) due_ms_ = host_.now_ms();
  }
  // The session's password has changed at the client's connection.
  void renew_secret(std::string_view password);
  // At the end of each turn. `session_ends`: it takes no more work from its client, or has lost its broker.
  void advance(bool session_ends);
  // The session is over: drops the connection, with what it has not confirmed.
  void abandon();
  bool is_open() const { return step_ == Step::open; }
  bool is_late() const { return first_ == nullptr; }  // it is for late publishes
  bool is_closing() const { return step_ == Step::closing; }
  bool is_closed() const { return step_ == Step::closed; }
  uint16_t channel_id() const { return is_late() ? 1 : first_->id(); }
  // Precondition: is_closed().
  void connect();
  // For late publishes: why it is not open, or confirms nothing. Empty if all is well.
  const std::string& problem() const { return problem_; }
  // The broker has answered the latest login with 403, as it does for a wrong password.
  bool was_login_refused() const { return was_login_refused_; }

  // Before on_connected(), if the node that has answered needs another login than Io::connect() gave.
  void log_in_with(ClientLogin::Terms terms) { login_.emplace(std::move(terms)); }
  // `to_broker` lasts until disconnect().
  void on_connected(Outbox& to_broker);
  void on_frame(const proto::Frame& frame);
  void on_lost(const std::string& reason);

 private:
  enum class Step { closed, connecting, logging_in, open, closing };

  uint64_t opening_ms() const;
  // Questions are rare, and the connection counts towards its user's limit.
  uint64_t idle_ms() const { return has_published_ || is_late() ? idle_ms_max : question_idle_ms_max; }
  void on_connection_method(Bytes payload);
  void on_open();
  void send(PrivateChannel::Item item);
  void send_waiting();
  void bound_sparing(uint64_t now_ms);
  void find_cause_of_loss(const std::string& reason);
  void reconnect(const std::string& reason);
  void drop();
  void give_up(const std::string& reason);
  void use_first();

  const SessionState& state_;
  SessionHost& host_;
  Io& io_;
  PrivateChannel* const first_;
  std::string problem_;
  Step step_ = Step::closed;
  std::optional<ClientLogin> login_;
  Outbox* to_broker_ = nullptr;
  std::optional<PrivateChannel> channel_;    // while it is open
  std::list<PrivateChannel::Item> waiting_;  // until then
  std::optional<std::string> new_secret_;    // that came during the login
  uint64_t due_ms_ = 0;                      // the step's deadline
  uint64_t paused_until_ms_ = 0, reopens_from_ms_ = 0;
  bool has_last_copy_ = false, is_blocked_ = false, is_logged_ = false, has_published_ = false;
  bool was_login_refused_ = false;
  size_t suspects_ = 0;    // rule 6: so many at the front of `waiting_` go alone
  bool is_alone_ = false;  // one of them is under way
  uint64_t spares_until_ms_ = 0, spares_at_progress_ = 0;  // rule 7
};

}  // namespace bellhop

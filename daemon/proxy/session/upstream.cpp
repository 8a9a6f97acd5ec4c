#include "daemon/proxy/session/upstream.h"

#include <utility>

#include "config/login_flaws.h"
#include "daemon/broker/lockout.h"
#include "daemon/broker/own_login.h"
#include "daemon/broker/reply_texts.h"
#include "daemon/log/assert.h"
#include "daemon/log/trouble.h"
#include "proto/reply_codes.h"

namespace bellhop {

using namespace proto;

namespace {

constexpr uint64_t first_tick_ms = 250;  // soon enough for the shortest heartbeat; a brief session needs none
constexpr uint64_t open_ok_poll_ms = 25;

// What answers a protocol header where TLS is spoken (RFC 8446 sections 5.1 and 6).
bool is_tls_alert(Bytes answer) {
  return answer.size() >= 2 && answer[0] == 21 && answer[1] == 3;
}

// A return that no client will see. It may be that of a slip's start.
void note_late_return(const SessionState& session, const Frame& frame) {
  if (method_of(frame) != method::basic_return) return;
  const auto returned = decode_return(frame.payload);
  if (!returned) return;
  const MessageAddress address{std::string(returned.value().exchange),
                               std::string(returned.value().routing_key)};
  session.events.report(event::Unroutable{event::Unroutable::publisher_gone},
                        MessageFacts{.channel = frame.channel, .address = address});
}

}  // namespace

bool Upstream::allows(State from, State to) {
  using enum State;
  if (to == open) return from == none || from == rejoining;
  if (to == away) return from == none || from == open || from == rejoining;
  if (to == rejoining) return from == away;
  if (to == close_sent) return from == open;
  return to == closed && from != none && from != closed;
}

void Upstream::move_to(State next) {
  BELLHOP_ASSERT(allows(state_, next), "an upstream's state changes only as Upstream::allows() says");
  state_ = next;
}

// --- opening ---

void Upstream::connect() {
  io_.connect(*session_.snapshot, false);
}

void Upstream::on_connected(Result<Connected> result) {
  session_.shared.meter->connected_to_broker(static_cast<bool>(result));
  if (!result) return lifecycle_.on_no_broker(result.error());
  if (auto attached = attach(result.value(), session_.config().broker); !attached)
    return lifecycle_.abort(SessionEnd::closed, attached.error());
  move_to(State::open);
  begin_handshake(io_.outbox(Side::broker), *result.value().url);
}

Result<void> Upstream::attach(Connected& connected, const config::Broker& broker) {
  broker_name_ = connected.url->shown;
  secret_.logs_in(broker, *connected.url);
  return io_.attach_broker(connected);
}

void Upstream::begin_handshake(Outbox& to_broker, const config::BrokerUrl& url) {
  handshake_.emplace(session_, io_, io_.outbox(Side::client), to_broker, url, tcp_);
  lifecycle_.begin_handshake();
}

void Upstream::on_opening_frame(const Frame& frame) {
  handshake_->on_broker(frame);
  if (!handshake_->is_done()) return;
  on_joined(handshake_->greeting());
  open_session();
}

bool Upstream::awaits_late_publishes(LateSenders::Target target) {
  const bool awaits = !session_.client.gets_every_outcome &&
                      session_.shared.late_senders.hold(session_.login_name(), target, io_.now_ms());
  if (awaits) io_.wake_within(open_ok_poll_ms);
  return awaits;
}

bool Upstream::must_hold_open_ok() {
  const bool awaits_topology = !deadlines().is_due(Deadline::pipelines) && awaits_declarations();
  return awaits_late_publishes(LateSenders::Target::broker) || awaits_topology;
}

// True: `frame` is an open-ok that waits.
bool Upstream::hold_open_ok(const Frame& frame) {
  if (frame.channel != 0 || method_of(frame) != method::connection_open_ok || !must_hold_open_ok())
    return false;
  held_open_ok_.assign(frame.raw.begin(), frame.raw.end());
  deadlines().set(Deadline::pipelines, static_cast<uint64_t>(Control::wait_max.count()));
  io_.start_heartbeat(Side::broker, handshake_->broker_heartbeat_s());
  io_.wake_within(open_ok_poll_ms);
  return true;
}

void Upstream::poll_open_ok() {
  // The delay is bellhop's own, so it counts against neither peer.
  const uint64_t timeout_ms = session_.config().limits.handshake_timeout_ms;
  if (lifecycle_.is_opening() && deadlines().is_set(Deadline::client))
    deadlines().set(Deadline::client, timeout_ms);
  if (state_ == State::rejoining) deadlines().set(Deadline::reconnect, timeout_ms);
  if (!lifecycle_.is_ending() && must_hold_open_ok()) return io_.wake_within(open_ok_poll_ms);
  deadlines().clear(Deadline::pipelines);
  const Buffer open_ok = std::exchange(held_open_ok_, {});
  if (lifecycle_.is_ending()) return;
  on_opening_frame(whole_frame(open_ok));
  io_.outbox(Side::client).own();
}

void Upstream::on_joined(const BrokerGreeting& greeting) {
  session_.broker_version = greeting.version();
  // A reload may have come since the login.
  secret_.renew(session_.shared.current.get()->config->broker, io_.outbox(Side::broker).tail());
  session_.meter.at_broker = session_.has_broker = true;
  session_.shared.meter->answered_login(true);
  lockout().clear();
  io_.start_heartbeat(Side::broker, handshake_->broker_heartbeat_s());
  if (has_trouble())
    trouble_over(trouble_no_broker, "", "a broker reached again", {{"broker", broker_name_}});
}

void Upstream::open_session() {
  io_.start_heartbeat(Side::client, handshake_->client_heartbeat_s());
  lifecycle_.open(
      std::make_unique<Relay>(session_, io_, memory_, io_.outbox(Side::client), relay_outbox(), executor_));
  log_info("session opened", lifecycle_.about({if_known("user", handshake_->client_user()),
                                               {"broker", broker_name_},
                                               {"vhost", handshake_->vhost()},
                                               if_known("broker_user", session_.broker_user)}));
  io_.wake_within(first_tick_ms);
}

// --- open ---

void Upstream::on_new_configuration() {
  if (!is_open()) return;
  if (const std::string* password = secret_.renew(session_.config().broker, io_.outbox(Side::broker).tail()))
    io_.on_new_secret(*password);
  // The reload may have asked for the virtual hosts in use just before this session opened its own.
  session_.shared.control.holds_clients(session_.vhost);
}

void Upstream::pass_secret_on(const Frame& frame) {
  io_.outbox(Side::broker).borrow(frame.raw);
  Reader arguments(frame.payload.subspan(4));
  const std::string_view password = as_text(arguments.longstr());
  if (!arguments.ok()) return;
  handshake_->set_client_secret(password);
  io_.on_new_secret(password);
}

Result<const config::BrokerUrl*> Upstream::url_in(const config::Broker& broker) const {
  if (!is_open()) return Error{"the session has no broker"};
  const config::BrokerUrl* const url = find_login(broker, broker_name_, secret_.user());
  if (url == nullptr) return Error{"a reload has removed the session's broker URL or user"};
  return url;
}

Result<ClientLogin::Terms> Upstream::login_again(const config::Broker& broker,
                                                 const config::BrokerUrl& url) const {
  if (handshake_->passed_login_on() && broker.has_credentials())
    return Error{"a reload has replaced the client's login with bellhop's own"};
  return handshake_->terms_again(broker, url);
}

bool Upstream::on_channel_frame(const Frame& frame) {
  if (lifecycle_.is_opening() || frame.type == frame_heartbeat) return false;
  Relay* const relay = lifecycle_.relay();
  if (relay == nullptr) return true;
  if (frame.channel == session_.private_channel_id)
    return (state_ == State::close_sent && lifecycle_.has_told_end()) || relay->on_private_frame(frame);
  if (lifecycle_.has_told_end()) {
    note_late_return(session_, frame);
    if (relay->on_discarded_frame(frame)) lifecycle_.give_up_broker();
    return true;
  }
  if (session_.client_gone && session_.is_blocked && lifecycle_.outlives_client() &&
      relay->on_discarded_frame(frame)) {
    lifecycle_.give_up_broker();
    return true;
  }
  // An answer. The client library must not read it together with the close.
  if (lifecycle_.state() == Lifecycle::State::resting && frame.type == frame_method &&
      method_of(frame) != method::basic_deliver)
    deadlines().set(Deadline::rest, Lifecycle::rest_ms);
  return relay->on_broker_frame(frame);
}

void Upstream::on_connection_frame(const Frame& frame) {
  if (frame.type == frame_heartbeat) return;
  const uint32_t number = method_of(frame);
  if (number == method::connection_close_ok)
    return state_ == State::close_sent ? drop() : on_lost("it answered a close that was never sent");
  if (number == method::connection_close) return on_close(frame);
  if (state_ == State::close_sent) {
    session_.is_blocked = number == method::connection_blocked;
  } else if (lifecycle_.is_opening()) {
    if (!handshake_->awaits_open_ok() || !hold_open_ok(frame)) on_opening_frame(frame);
  } else if (number == method::connection_blocked || number == method::connection_unblocked) {
    session_.meter.blocked = session_.is_blocked = number == method::connection_blocked;
    if (session_.serves_queue()) session_.local->report_blocked(session_.is_blocked);
    on_blocked(frame.raw);
    // An HTTP receive is not to wait for a park that the alarm holds up.
    if (session_.is_blocked && session_.client.gets_reports && session_.private_channel_id != 0 &&
        lifecycle_.is_open())
      lifecycle_.relay()->on_private_frame(frame);
  } else if (number != method::connection_update_secret_ok || handshake_->passed_login_on()) {
    pass_down(frame.raw);
  }
}

void Upstream::pass_down(Bytes frame) {
  if (Relay* const relay = lifecycle_.relay()) put(relay->own_frames(), frame);
}

// --- ending ---

void Upstream::on_close(const Frame& frame) {
  const auto decoded = decode_close(frame.payload);
  const Close close = decoded ? decoded.value() : Close{0, "?"};
  put_empty_method(io_.outbox(Side::broker).tail(), method::connection_close_ok, 0);
  io_.flush(Side::broker);
  if (close.reply_code == reply::connection_forced) session_.shared.control.broker_lost();
  if (close.reply_code != reply::connection_forced || !says_shutdown(close.reply_text)) {
    on_rejected();
  } else if (survive_loss(std::string(close.reply_text))) {
    return;
  }
  std::string reason = "closed by the broker: " + std::string(close.reply_text);
  if (close.reply_code == reply::access_refused && lifecycle_.is_opening() && session_.has_own_login) {
    reason += " (bellhop logged in as user '" + session_.broker_user +
              "': check the credentials under broker in its configuration)";
    const config::Broker& broker = session_.config().broker;
    if (const config::BrokerUrl* const url = find_login(broker, broker_name_, session_.broker_user))
      reason += config::refused_login_hint(broker, *url);
    lockout().note_refused(reason);
  } else if (lifecycle_.is_opening() && session_.config().broker.can_log_in()) {
    lockout().suspect();
  }
  // Other codes answer a fault of the client, behind which the broker takes nothing. But a channel too many
  // may have been bellhop's.
  if (close.reply_code == reply::connection_forced || close.reply_code == reply::internal_error ||
      says_channel_limit(close.reply_text))
    io_.keep_unsent_publishes(close.reply_code == reply::connection_forced);
  lifecycle_.on_broker_close(frame.raw, std::move(reason));
  drop();
}

void Upstream::on_protocol_error(const std::string& problem, Bytes unread) {
  const bool is_tls = lifecycle_.is_opening() && !handshake_->has_begun() && is_tls_alert(unread);
  const std::string what = is_tls ? "the broker speaks TLS there: the URL should begin with amqps://"
                                  : "the broker broke the protocol";
  tell_trouble("broker", broker_name_ + what, what,
               lifecycle_.about({{"broker", broker_name_}, {"reason", problem}}), spdlog::level::err);
  drop();
  lifecycle_.close(reply::internal_error, "INTERNAL_ERROR - " + what);
}

void Upstream::on_lost(const std::string& reason) {
  const std::string text = "CONNECTION_FORCED - the broker connection was lost: " + reason;
  if (is_open() && lifecycle_.is_open()) session_.shared.control.broker_lost();
  if (survive_loss(text)) return;
  const bool was_expected = state_ == State::close_sent || lifecycle_.is_ending();
  drop();
  if (was_expected) return;
  if (lifecycle_.is_opening()) {
    if (session_.config().broker.can_log_in()) lockout().suspect();
    // As the broker itself does towards a client without authentication_failure_close.
    lifecycle_.refuse("the broker ended the connection during the handshake: " + reason);
    return lifecycle_.log_end();
  }
  io_.keep_unsent_publishes(false);
  report_unsent();  // a channel that those frames open writes to the closed link
  lifecycle_.close(reply::connection_forced, text);
  session_.meter.ends(SessionEnd::broker_lost);
  session_.shared.meter->saw_broker(false);
}

bool Upstream::has_unsent_publishes() const {
  return (!is_settled() || (is_open() && !io_.outbox(Side::broker).empty())) &&
         lifecycle_.relay()->channels().has_unproven_publishes();
}

void Upstream::close(uint64_t wait_ms) {
  if (state_ == State::close_sent) return;
  if (!is_open() || !handshake_->is_done()) return drop();
  // An answered close is the proof that the broker has read all that went before.
  put_close(io_.outbox(Side::broker).tail(), method::connection_close, 0, {reply::success, "Goodbye", 0, 0});
  io_.flush(Side::broker);
  move_to(State::close_sent);
  deadlines().set(Deadline::broker_close, wait_ms);
}

void Upstream::drop() {
  if (is_over()) return;
  move_to(State::closed);
  detach();
  report_unsent();
}

void Upstream::report_unsent() {
  if (Relay* const relay = lifecycle_.relay())
    relay->report_unsent(io_.take_unsent_frames(), lifecycle_.has_input_ended());
}

void Upstream::detach() {
  session_.meter.at_broker = session_.has_broker = false;
  session_.meter.blocked = session_.is_blocked = false;
  deadlines().clear(Deadline::broker_close);
  deadlines().clear(Deadline::pipelines);
  held_open_ok_.clear();
  io_.cancel_connect();
  io_.close_socket(Side::broker);
}

}  // namespace bellhop

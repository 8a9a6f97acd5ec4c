#include "daemon/proxy/republish/second_connection.h"

#include <utility>

#include "daemon/base/fixed_wait.h"
#include "daemon/broker/own_login.h"
#include "daemon/log/trouble.h"
#include "proto/reply_codes.h"

namespace bellhop {

namespace {

constexpr uint64_t second_close_wait_ms = 5000;
constexpr const char* trouble_copies_blocked = "copies blocked";
constexpr const char* second_broke_protocol = "the broker broke the protocol";

}  // namespace

void SecondConnection::post(PrivateChannel::Item item, bool is_last_copy) {
  if (host_.now_ms() < paused_until_ms_) return first_->post(std::move(item));
  has_last_copy_ = has_last_copy_ || is_last_copy;
  if (is_open() && !is_alone_) return send(std::move(item));
  waiting_.push_back(std::move(item));
  if (step_ == Step::closing) drop();
  if (step_ == Step::closed) connect();
}

void SecondConnection::send(PrivateChannel::Item item) {
  has_published_ = has_published_ || !item.asks;
  due_ms_ = host_.now_ms() + idle_ms();
  const auto blocked = is_blocked_ ? std::exchange(item.blocked, {}) : nullptr;
  channel_->post(std::move(item));
  if (blocked) blocked();
}

// Precondition: it is open, and nothing is under way.
void SecondConnection::send_waiting() {
  is_alone_ = suspects_ != 0 && !waiting_.empty();
  suspects_ = is_alone_ ? suspects_ - 1 : 0;
  std::list<PrivateChannel::Item> next;
  next.splice(next.end(), waiting_, waiting_.begin(),
              is_alone_ ? std::next(waiting_.begin()) : waiting_.end());
  for (PrivateChannel::Item& item : next) send(std::move(item));
}

// Rule 7. Precondition: it is open.
void SecondConnection::bound_sparing(uint64_t now_ms) {
  static const uint64_t wait_ms = fixed_wait_ms("sparing", 500);
  if (!channel_->is_sparing()) {
    spares_until_ms_ = 0;
    return;
  }
  if (std::exchange(spares_at_progress_, channel_->progress()) != channel_->progress() ||
      spares_until_ms_ == 0)
    spares_until_ms_ = now_ms + wait_ms;
  if (now_ms < spares_until_ms_) return host_.wake_within(spares_until_ms_ - now_ms);
  spares_until_ms_ = 0;
  channel_->stop_sparing();
}

void SecondConnection::renew_channel() {
  if (channel_) channel_->close_when_idle();
}

void SecondConnection::renew_secret(std::string_view password) {
  if (is_open()) {
    put_update_secret(to_broker_->tail(), password);
  } else if (step_ == Step::connecting || step_ == Step::logging_in) {
    new_secret_ = password;
  }
}

void SecondConnection::advance(bool session_ends) {
  if (step_ == Step::closed) return;
  const uint64_t now_ms = host_.now_ms();
  const bool is_due = now_ms >= due_ms_;
  if (is_open() && is_alone_ && channel_->is_idle()) send_waiting();
  if (is_open()) bound_sparing(now_ms);
  if (is_open() && channel_->is_idle()) has_last_copy_ = false;
  if (step_ == Step::closing) {
    if (is_due) return drop();
  } else if (!is_open()) {
    if (is_due) return give_up("it was not open within " + std::to_string(opening_ms() / 1000) + " s");
    if (session_ends && has_last_copy_) return use_first();
  } else if (!channel_->is_idle()) {
    due_ms_ = now_ms + idle_ms();
  } else if (is_due || session_ends) {
    proto::put_close(to_broker_->tail(), proto::method::connection_close, 0,
                     {proto::reply::success, "Goodbye", 0, 0});
    channel_.reset();
    step_ = Step::closing;
    due_ms_ = now_ms + second_close_wait_ms;
  }
  host_.wake_within(due_ms_ - now_ms);
}

// --- opening ---

uint64_t SecondConnection::opening_ms() const {
  const config::Config& config = state_.config();
  return is_late() ? config.broker.connect_timeout_ms + config.limits.handshake_timeout_ms : opening_ms_max;
}

void SecondConnection::connect() {
  was_login_refused_ = false;
  auto terms = io_.connect();
  if (!terms) return give_up(terms.error());
  log_in_with(std::move(terms.value()));
  step_ = Step::connecting;
  if (problem_.empty()) problem_ = "no node has answered yet";
  due_ms_ = host_.now_ms() + opening_ms();
}

void SecondConnection::on_connected(Outbox& to_broker) {
  to_broker_ = &to_broker;
  step_ = Step::logging_in;
}

void SecondConnection::on_open() {
  step_ = Step::open;
  problem_.clear();
  login_.reset();
  channel_.emplace(channel_id(), *to_broker_);
  log_debug("second connection opened", state_.who());
  if (const auto secret = std::exchange(new_secret_, {})) renew_secret(*secret);
  send_waiting();
}

// --- the broker's frames ---

void SecondConnection::on_frame(const proto::Frame& frame) {
  if (frame.type == proto::frame_heartbeat) return;
  if (frame.channel == 0 && frame.type == proto::frame_method) return on_connection_method(frame.payload);
  if (step_ == Step::closing) return;
  if (!is_open() || frame.channel != channel_->id() || !channel_->on_frame(frame))
    on_lost(second_broke_protocol);
}

void SecondConnection::on_connection_method(Bytes payload) {
  using namespace proto;
  const uint32_t number = method_number(payload);
  if (number == method::connection_close) {
    put_empty_method(to_broker_->tail(), method::connection_close_ok, 0);
    const auto close = decode_close(payload);
    if (step_ == Step::logging_in && close && close.value().reply_code == reply::access_refused)
      was_login_refused_ = true;
    on_lost(close ? std::string(close.value().reply_text) : second_broke_protocol);
  } else if (step_ == Step::logging_in) {
    const ClientLogin::Status status = login_->on_method(payload, to_broker_->tail());
    if (status == ClientLogin::Status::broken) return on_lost(second_broke_protocol);
    if (status == ClientLogin::Status::unfit) return on_lost("the broker has lowered its limits");
    if (login_->is_open()) on_open();
  } else if (step_ == Step::closing) {
    if (number == method::connection_close_ok) drop();
  } else if (is_late()) {
    problem_ = number == method::connection_blocked ? "the broker has a memory or disk alarm" : "";
  } else if (number == method::connection_blocked) {
    state_.meter.second_blocked = is_blocked_ = true;
    tell_trouble(
        trouble_copies_blocked, "",
        "the broker has a memory or disk alarm: failed and parked messages stay unacknowledged until "
        "it ends, and so do those that bellhop sends on for a worker",
        state_.who());
    channel_->on_blocked();
  } else if (number == method::connection_unblocked) {
    state_.meter.second_blocked = is_blocked_ = false;
    trouble_over(trouble_copies_blocked, "", "the broker's alarm is over", state_.who());
  }
}

// --- ending ---

void SecondConnection::on_lost(const std::string& reason) {
  if (is_late()) return give_up(reason);
  const bool was_open = is_open();
  if (was_open && state_.serves_queue()) return find_cause_of_loss(reason);
  drop();
  // A user's channel limit would end the client's connection too, and no question is worth that.
  waiting_.remove_if([was_open, &reason](const PrivateChannel::Item& item) {
    if (was_open && item.asks) item.done({PrivateChannel::Outcome::Kind::nacked, 0, reason});
    return was_open && item.asks;
  });
  if (waiting_.empty()) return;
  if (!was_open || host_.now_ms() < reopens_from_ms_) return give_up(reason);
  reopens_from_ms_ = host_.now_ms() + pause_ms;
  reconnect(reason);
}

// Rule 6.
void SecondConnection::find_cause_of_loss(const std::string& reason) {
  std::list<PrivateChannel::Item> cause;
  if (is_alone_) cause = channel_->take_items();
  const size_t unsent = waiting_.size();
  drop();
  suspects_ += waiting_.size() - unsent;
  if (!waiting_.empty()) reconnect(reason);
  for (const PrivateChannel::Item& item : cause)
    item.done({PrivateChannel::Outcome::Kind::nacked, 0, reason});
}

void SecondConnection::reconnect(const std::string& reason) {
  tell_trouble("second connection lost", subject_of_reason(reason),
               "the connection for retries and parks was lost, bellhop sends its unconfirmed messages again",
               state_.who({{"messages", waiting_.size()}, {"reason", reason}}));
  connect();
}

void SecondConnection::abandon() {
  drop();
  if (!has_last_copy_) return;
  state_.shared.meter->losses().add(LossKind::no_ack_session, {}, "the broker had not confirmed their parks");
  log_error("session ended before its parks of no_ack deliveries were confirmed, they may be lost",
            state_.who());
}

// What was not confirmed waits again.
void SecondConnection::drop() {
  if (channel_) waiting_.splice(waiting_.begin(), channel_->take_items());
  if (waiting_.empty()) has_last_copy_ = false;
  channel_.reset();
  login_.reset();
  new_secret_.reset();
  to_broker_ = nullptr;
  if (is_blocked_) state_.meter.second_blocked = false;
  is_blocked_ = has_published_ = is_alone_ = false;
  step_ = Step::closed;
  io_.disconnect();
}

void SecondConnection::give_up(const std::string& reason) {
  if (is_late()) {
    problem_ = reason;
    drop();
    return waiting_.clear();
  }
  if (!std::exchange(is_logged_, true)) {
    tell_trouble("no second connection", subject_of_reason(reason),
                 "no second connection for retries and parks: they use the client's, which a broker alarm "
                 "then blocks",
                 state_.who({{"reason", reason}}));
  }
  use_first();
}

void SecondConnection::use_first() {
  drop();
  has_last_copy_ = false;
  suspects_ = 0;
  paused_until_ms_ = host_.now_ms() + pause_ms;
  for (PrivateChannel::Item& item : std::exchange(waiting_, {})) first_->post(std::move(item));
}

}  // namespace bellhop

#include "daemon/proxy/session/lifecycle.h"

#include <algorithm>
#include <utility>

#include "daemon/base/fixed_wait.h"
#include "daemon/log/assert.h"
#include "daemon/log/trouble.h"
#include "proto/reply_codes.h"

namespace bellhop {

using namespace proto;

namespace {

constexpr uint64_t content_wait_ms = 5000;  // for returns that are being restored, before a connection.close
constexpr uint64_t drain_wait_ms = 1000;    // for an answer while draining: the process waits with it
constexpr uint64_t idle_close_wait_ms = 250;  // for the close-ok of a client that might begin to publish
constexpr uint64_t body_read_wait_ms = 1000;  // for the close-ok behind a restored body
constexpr uint64_t peer_end_wait_ms = 2000;   // for the end of a socket whose writes are shut

const uint64_t close_wait_ms = fixed_wait_ms("close", 5000);  // for a close-ok
const uint64_t backlog_wait_ms = 6 * close_wait_ms;           // for one behind unread no_ack deliveries
const uint64_t linger_ms = fixed_wait_ms("linger", 5000);     // for copies and parks

}  // namespace

bool Lifecycle::allows(State from, State to) {
  using enum State;
  const auto is_from = [from](auto... states) { return ((from == states) || ...); };
  if (to == connecting) return is_from(greeting);
  if (to == handshake) return is_from(connecting);
  if (to == running) return is_from(handshake, resting);
  if (to == lingering) return is_from(running, resting);
  if (to == resting) return is_from(running);
  if (to == client_closing) return is_from(running, lingering);
  if (to == close_relayed) return is_from(client_closing);
  if (to == close_answered) return is_from(close_relayed);
  if (to == close_pending) return from >= handshake && from <= close_relayed;
  if (to == close_sent) return is_from(close_pending);
  if (to == half_closed) return is_from(greeting, handshake, close_answered, close_sent);
  if (to == client_closed) return from < client_closed;
  return to == finished && (from < running || from == client_closed);
}

void Lifecycle::move_to(State next) {
  BELLHOP_ASSERT(allows(state_, next), "a session's state changes only as Lifecycle::allows() says");
  state_ = next;
  session_.ending = is_ending();
}

LogFields Lifecycle::about(std::initializer_list<LogField> more) const {
  LogFields fields = session_.who({{"peer", peer_}});
  fields.add(more);
  return fields;
}

LogFields Lifecycle::what_is_unsettled() const {
  return about({{"unconfirmed", unconfirmed_.load(std::memory_order_relaxed)},
                {"unacknowledged", unacknowledged_.load(std::memory_order_relaxed)}});
}

void Lifecycle::set_end(SessionEnd kind, std::string reason) {
  session_.meter.ends(kind);
  end_reason_ = std::move(reason);
}

void Lifecycle::log_end(const char* kind, const char* message) const {
  tell_trouble(kind, subject_of_reason(end_reason_), message, about({{"reason", end_reason_}}));
}

void Lifecycle::open(std::unique_ptr<Relay> relay) {
  move_to(State::running);
  deadlines_.clear(Deadline::client);
  relay_ = std::move(relay);
}

// --- the client ends the session ---

void Lifecycle::on_client_close() {
  if (is_ending()) {  // the two closes cross
    Buffer& out = state_ == State::close_pending ? pending_close_ : io_.outbox(Side::client).tail();
    return put_empty_method(out, method::connection_close_ok, 0);
  }
  end_reason_ = "closed by the client";
  if (is_open()) return move_to(State::client_closing);
  broker_.drop();
  send_close_ok();
}

void Lifecycle::on_client_close_ok() {
  if (state_ == State::close_sent) close_client();
}

void Lifecycle::on_client_socket_end(const std::string& reason) {
  if (end_reason_.empty()) set_end(SessionEnd::client_lost, "client: " + reason);
  is_client_open() && !is_opening() ? lose_client() : close_client();
}

void Lifecycle::on_client_silent(const std::string& reason) {
  end_reason_ = "client: " + reason;
  log_end();
  lose_client();
}

void Lifecycle::lose_client() {
  session_.client_gone = true;
  had_deliveries_ = relay_ != nullptr && relay_->channels().may_hold_deliveries();
  deadlines_.set(Deadline::linger, linger_ms);
  if (state_ == State::running || state_ == State::resting) move_to(State::lingering);
}

void Lifecycle::on_input_end() {
  if (!std::exchange(input_ended_, true)) relay_->end_of_client_frames();
  if (state_ != State::lingering) return;
  relay_->cancel_stream();
  session_.deliveries_stopped = true;
}

bool Lifecycle::outlives_client() const {
  return (state_ == State::lingering || state_ == State::client_closing) &&
         (!input_ended_ || is_forwarding());
}

// Publishes have no deadline here: their store has its own, and Sessions bounds how many sessions wait.
void Lifecycle::advance_gone_client() {
  if (outlives_client() && !prolongs_alarm()) {
    orphaned_.store(true, std::memory_order_relaxed);
    deadlines_.set(Deadline::linger, linger_ms);
    if (input_ended_) io_.close_socket(Side::client);  // one that was only silent must not write on
  } else if ((input_ended_ && is_settled()) ||
             (deadlines_.is_due(Deadline::linger) && !session_.is_copying_payload)) {
    close_client();
  }
}

// --- the broker or bellhop ends it ---

void Lifecycle::on_broker_close(Bytes frame, std::string reason) {
  set_end(SessionEnd::broker_closed, std::move(reason));
  log_end("session closed", "session closed by the broker");
  if (!is_client_open()) return;
  if (!is_ending()) move_to(State::close_pending);
  queue_close(Buffer(frame.begin(), frame.end()));
}

void Lifecycle::on_no_broker(std::string reason) {
  set_end(SessionEnd::no_broker, std::move(reason));
  tell_trouble(trouble_no_broker, "", "session gets no broker", about({{"reason", end_reason_}}),
               spdlog::level::err);
  io_.reset_client_at_close();  // several libraries report a plain end as a protocol error
  close_client();
}

void Lifecycle::refuse(std::string reason) {
  set_end(SessionEnd::refused, std::move(reason));
  half_close();
}

void Lifecycle::close(uint16_t code, const std::string& text, uint32_t method) {
  if (is_ending()) return;
  move_to(is_client_open() ? State::close_pending : State::half_closed);
  set_end(code == reply::connection_forced ? SessionEnd::drained
          : code == reply::internal_error  ? SessionEnd::internal
                                           : SessionEnd::protocol,
          text);
  if (broker_.is_open()) {
    // Deliveries that no_ack consumers did not get are parked before the broker's leg closes.
    if (relay_ != nullptr) relay_->park_all_unhanded();
    deadlines_.set(Deadline::linger, stop_within_ms_ != 0 ? wait_ms(linger_ms) : linger_ms);
  }
  const LogFields fields = about({{"code", code}, {"reason", text}});
  if (session_.is_draining && code == reply::connection_forced) {
    log_info("session closed by bellhop", fields);
  } else {
    tell_trouble("session closed", subject_of_reason(text), "session closed by bellhop", fields);
  }
  if (session_.client_gone) return close_client();
  if (state_ != State::close_pending) return;
  Buffer frame;
  put_close(frame, method::connection_close, 0,
            {code, text, static_cast<uint16_t>(method >> 16), static_cast<uint16_t>(method)});
  queue_close(std::move(frame));
}

void Lifecycle::cut_client_off(const std::string& reason) {
  set_end(SessionEnd::internal, reason);
  tell_trouble("session closed", subject_of_reason(reason), "session closed by bellhop",
               about({{"code", reply::internal_error}, {"reason", reason}}));
  io_.outbox(Side::client).clear();
  io_.shut_down_client();
  lose_client();
}

void Lifecycle::drain() {
  if (!session_.is_draining && relay_ != nullptr) ConsumerDrain::begin(*relay_);
  io_.check_no_ack_read();
  session_.is_draining = session_.deliveries_stopped = true;
  io_.wake_within(closing_tick_ms);
  shorten_waits();
}

void Lifecycle::stop(const std::string& why, uint64_t within_ms) {
  if (stop_within_ms_ != 0) return;
  stop_within_ms_ = std::max<uint64_t>(within_ms, 1);
  stop_reason_ = why;
  session_.ends_temporary_consumers = true;
  shorten_waits();
  if (is_opening()) return abort(SessionEnd::drained, why);
  if (!is_open()) return;
  // An HTTP client is told of each request that fails.
  deadlines_.set(Deadline::stop, session_.local != nullptr ? 0 : within_ms / 2);
  if (state_ == State::resting) move_to(State::running);
  advance_stop();
  if (is_open()) stop_within_ms_ -= within_ms / 2;
}

void Lifecycle::advance_stop() {
  if (!deadlines_.is_due(Deadline::stop) &&
      (is_forwarding() || (is_relaying() && (io_.has_unread_input() || consumers_.awaits_broker(*relay_)))))
    return;
  const auto gains_by_giving_up = [this](const Channel& each) {
    const PublishQueue& queue = each.publishes;
    return queue.is_held_by_unconfirmed() &&
           (queue.publishes() > 1 || io_.has_unread_input() || queue.entries().front().job->spare != nullptr);
  };
  if (!session_.gives_up_uploads && relay_->channels().any(gains_by_giving_up)) {
    // The publishes behind those uploads get a part of the time that is left.
    session_.gives_up_uploads = true;
    deadlines_.set(Deadline::stop, stop_within_ms_ / 3);
    stop_within_ms_ -= stop_within_ms_ / 3;
    return io_.wake_within(0);
  }
  note_unsettled();
  if (!relay_->is_drained() || !is_settled()) log_warn(not_ended_in_time, what_is_unsettled());
  close(reply::connection_forced, "CONNECTION_FORCED - " + stop_reason_);
  io_.flush(Side::client);
}

void Lifecycle::abort(SessionEnd kind, std::string reason) {
  set_end(kind, std::move(reason));
  finish();
}

// --- steps that all ends share ---

// A process that shuts down has no time for a peer that never answers.
uint64_t Lifecycle::wait_ms(uint64_t usual_ms) const {
  if (stop_within_ms_ != 0) return std::min(usual_ms, std::max<uint64_t>(stop_within_ms_ / 3, 1));
  return session_.is_draining ? std::min(usual_ms, drain_wait_ms) : usual_ms;
}

void Lifecycle::shorten_waits() {
  if (!is_ending()) return;
  deadlines_.shorten(Deadline::client, wait_ms(close_wait_ms));
  deadlines_.shorten(Deadline::broker_close, wait_ms(close_wait_ms));
}

void Lifecycle::queue_close(Buffer frame) {
  pending_close_ = std::move(frame);
  session_.closing = session_.deliveries_stopped = true;
  if (!delays_close()) return send_close();
  deadlines_.set(Deadline::content, stop_within_ms_ != 0 ? wait_ms(content_wait_ms) : content_wait_ms);
}

void Lifecycle::send_close() {
  // The client needs time to read a restored body before it can answer.
  const uint64_t wait_min_ms = deadlines_.is_set(Deadline::content) ? wait_ms(body_read_wait_ms) : 0;
  deadlines_.clear(Deadline::content);
  if (is_half_out()) {  // no frame may stand inside a content
    if (broker_.is_open()) {
      relay_->cancel_stream();
      relay_->park_all_unhanded();
      deadlines_.set(Deadline::linger, wait_ms(linger_ms));
    }
    return close_client();
  }
  io_.check_no_ack_read();
  io_.outbox(Side::client).append(pending_close_);
  move_to(State::close_sent);
  deadlines_.set(Deadline::client, std::max(close_ok_wait_ms(), wait_min_ms));
}

// Some publishers without confirms never read. Only a failed write tells them of a shutdown, so the socket
// closes right behind the frame, as RabbitMQ's does.
uint64_t Lifecycle::close_ok_wait_ms() {
  constexpr size_t code_at = frame_head_bytes + 4;
  const bool is_forced =
      pending_close_.size() >= code_at + 2 && load_u16(&pending_close_[code_at]) == reply::connection_forced;
  if (!is_forced || relay_ == nullptr || session_.is_translated || session_.local != nullptr ||
      !relay_->may_publish_unconfirmed() ||
      (!relay_->has_published_unconfirmed() && relay_->channels().may_hold_deliveries()))
    return wait_ms(close_wait_ms);
  // With a spool, clients may write on through an outage, and then read its confirms and the close.
  if (session_.shared.spool != nullptr && !session_.is_draining) return wait_ms(close_wait_ms);
  if (session_.unread_no_ack != 0) {
    publishes_until_close_ = session_.unread_no_ack + 1;
    return wait_ms(backlog_wait_ms);
  }
  io_.flush(Side::client);
  if (!io_.outbox(Side::client).empty()) return wait_ms(close_wait_ms);
  // After a FIN one more write would succeed, but a reset discards what the client has not read.
  if (!session_.had_no_ack) io_.reset_client_at_close();
  return relay_->has_published_unconfirmed() ? 1 : wait_ms(idle_close_wait_ms);
}

// A failed write would cost a consumer its unread backlog, so it may publish once for each such delivery.
// Beyond that, more would be lost than saved.
void Lifecycle::on_ignored_publish() {
  if (publishes_until_close_ != 0 && --publishes_until_close_ == 0) deadlines_.shorten(Deadline::client, 1);
}

void Lifecycle::send_close_ok() {
  if (is_half_out()) return close_client();
  put_empty_method(io_.outbox(Side::client).tail(), method::connection_close_ok, 0);
  half_close();
}

void Lifecycle::half_close() {
  if (state_ == State::close_pending) send_close();
  if (state_ == State::client_closed) return;
  move_to(state_ == State::close_relayed ? State::close_answered : State::half_closed);
  leaving_.store(true, std::memory_order_relaxed);  // before the client can read it
  io_.shut_down_client();
  deadlines_.set(Deadline::client, wait_ms(peer_end_wait_ms));
}

void Lifecycle::close_client() {
  if (state_ == State::client_closed) return;
  move_to(State::client_closed);
  deadlines_.clear(Deadline::client);
  if (!std::exchange(session_.client_gone, true)) io_.flush(Side::client);
  io_.close_socket(Side::client);
}

void Lifecycle::close_broker() {
  if (broker_.is_open() && relay_ != nullptr) {
    had_unproven_publishes_ = relay_->channels().has_unproven_publishes();
    had_deliveries_ |= relay_->channels().may_hold_deliveries();
  }
  if (is_ending() && relay_ != nullptr) relay_->abandon();
  broker_.close(wait_ms(close_wait_ms));
}

// A blocked broker reads no nack, and its alarm may last until someone else gets those deliveries.
bool Lifecycle::prolongs_alarm() const {
  return session_.is_blocked && had_deliveries_;
}

// A slow or blocked broker would lose the publishes that it has not read if the socket closed.
bool Lifecycle::may_await_broker() const {
  return had_unproven_publishes_ && !prolongs_alarm() && stop_within_ms_ == 0;
}

void Lifecycle::advance() {
  if (session_.is_draining) {
    has_working_handler_ = consumers_.advance(state_ == State::running ? relay_.get() : nullptr);
    if (is_opening() && !session_.shared.awaits_handlers)
      return abort(SessionEnd::drained, "bellhop is shutting down");
  }
  if (stop_within_ms_ != 0 && is_open()) {
    advance_stop();
  } else if (session_.is_draining && is_open()) {
    advance_drain();
  }
  if (state_ == State::client_closing) {
    on_input_end();
    if (is_settled()) {
      move_to(State::close_relayed);
      session_.closing = session_.deliveries_stopped = true;
      close_broker();
    }
  }
  if (session_.client_gone && is_open()) advance_gone_client();
  if (outlives_client()) io_.wake_within(closing_tick_ms);
  if (deadlines_.is_due(Deadline::client)) {
    if (is_opening()) {
      set_end(SessionEnd::refused, "the handshake took longer than limits.handshake_timeout");
      log_end();
    }
    close_client();
  }
  const bool is_broker_late = deadlines_.is_due(Deadline::broker_close);
  if (is_broker_late && may_await_broker()) {
    orphaned_.store(true, std::memory_order_relaxed);
  } else if (is_broker_late) {
    if (had_unproven_publishes_)
      tell_trouble("unanswered close", "",
                   "the broker has not answered the close, and may lose the last publishes", about());
    broker_.drop();
  }
  // The client's close-ok follows its returns.
  if (state_ == State::close_relayed && (broker_.is_over() || is_broker_late) && !owes_content())
    send_close_ok();
  if (is_ending()) advance_ending();
}

void Lifecycle::note_unsettled() {
  unconfirmed_.store(relay_->unconfirmed(), std::memory_order_relaxed);
  unacknowledged_.store(relay_->unacknowledged(), std::memory_order_relaxed);
}

// A resting client is not read: what it sends then was not accepted, as the missing confirm shows. A client
// without confirms could not tell, so it is read once more, and closed as soon as its socket is empty.
void Lifecycle::advance_drain() {
  note_unsettled();
  if ((state_ != State::running && state_ != State::resting) || session_.shared.awaits_handlers) return;
  if (!relay_->is_drained() || !is_settled() || !consumers_.finish(*relay_)) {
    if (state_ == State::resting) move_to(State::running);
    return;
  }
  if (state_ == State::running) {
    if (io_.has_unread_input() || is_forwarding()) return;
    if (!has_rested_) {
      move_to(State::resting);
      return deadlines_.set(Deadline::rest, rest_ms);
    }
  } else if (!deadlines_.is_due(Deadline::rest)) {
    return;
  } else if (io_.has_unread_input() && relay_->may_publish_unconfirmed()) {
    has_rested_ = true;
    return move_to(State::running);
  }
  close(reply::connection_forced, "CONNECTION_FORCED - bellhop is shutting down");
  io_.flush(Side::client);
}

void Lifecycle::advance_ending() {
  if (state_ == State::close_pending) {
    if (delays_close() && !deadlines_.is_due(Deadline::content)) return;
    send_close();
    io_.flush(Side::client);
  }
  const bool is_parking = broker_.is_open() && relay_ != nullptr && relay_->is_parking();
  if (is_parking && !deadlines_.is_due(Deadline::linger)) return;
  if (!std::exchange(channels_dropped_, true)) close_broker();
  if (state_ == State::client_closed && broker_.is_over()) finish();
}

void Lifecycle::finish() {
  move_to(State::finished);
  log_info("session closed", about({{"reason", end_reason_}}));
  io_.release();
}

}  // namespace bellhop

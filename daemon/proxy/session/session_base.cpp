#include "daemon/proxy/session/session_base.h"

#include <algorithm>
#include <utility>

#include "daemon/log/trouble.h"
#include "daemon/proxy/session/client_kind.h"

namespace bellhop {

namespace {

Door door_of(const Accepted& accepted) {
  if (client_kind_of(accepted) == ClientKind::http) return Door::http;
  return accepted.tcp != nullptr ? Door::tcp : Door::unix_socket;
}

size_t amqp091_frame_bytes(const uint8_t* head) {
  return load_u32(head + 3) + proto::frame_overhead_bytes;
}

size_t amqp10_frame_bytes(const uint8_t* head) {
  return load_u32(head);
}

}  // namespace

SessionBase::SessionBase(Start start)
    : opened_with_(start.shared.current.get()->config),
      tcp_(start.accepted.tcp),
      is_counted_(start.refusal.empty() && client_facts_of(client_kind_of(start.accepted)).is_counted),
      refusal_(std::move(start.refusal)),
      peer_(std::move(start.accepted.peer)),
      loop_(std::move(start.loop)),
      mailbox_(loop_->open_mailbox([this] { turn(); })),
      state_(start.shared, start.id, door_of(start.accepted), peer_, client_kind_of(start.accepted)),
      memory_(*start.shared.budget, start.shared.held_for_clients, start.shared.copies),
      ended_(std::move(start.ended)),
      fd_(std::move(start.accepted.fd)),
      received_(std::move(start.accepted.received)) {
  state_.local = std::move(start.accepted.local);
}

void SessionBase::begin_soon() {
  mailbox_->post([this] { begin(); });
}

void SessionBase::look_at_configuration() {
  post_turn();
}

void SessionBase::drain() {
  mailbox_->post([this] { lifecycle().drain(); });
}

void SessionBase::stop(std::string why, uint64_t within_ms) {
  mailbox_->post([this, why = std::move(why), within_ms] { lifecycle().stop(why, within_ms); });
}

// --- sockets ---

void SessionBase::begin() {
  client_ = std::make_unique<Link>(loop_->make_socket(std::move(fd_), nullptr),
                                   static_cast<LinkOwner&>(*this), as_bytes(received_));
  client_->allow_wide_reads(state_.shared.wide_reads);
  // The loop frees a closed timer's callback when no part of the session is at work.
  const std::shared_ptr<SessionBase> last_act(this, [](SessionBase* session) { session->destroy(); });
  loop_->open_timer([last_act] { last_act->on_timer(); });
  lifecycle().deadlines().set(Deadline::client, state_.config().limits.handshake_timeout_ms);
  if (auto started = loop_->start(*client_, {}); !started)
    return lifecycle().abort(SessionEnd::closed, started.error());
  client_->read_now();  // for the turn that follows: the protocol header is usually there already
}

void SessionBase::connect(const Snapshot& snapshot, bool one_round) {
  const SessionLoop::Search search{snapshot, state_.shared.nodes, one_round, state_.client.has_amqp10_broker};
  connector_ = loop_->connect(search, [this](Result<Connected> result) {
    connector_.reset();
    on_connected(std::move(result));
    turn();
  });
}

Result<void> SessionBase::attach_broker(Connected& connected) {
  broker_ = std::make_unique<Link>(loop_->make_socket(std::move(connected.fd), std::move(connected.tls)),
                                   static_cast<LinkOwner&>(*this), connected.answer);
  broker_->keep_unsent(state_.client.has_amqp10_broker ? amqp10_frame_bytes : amqp091_frame_bytes);
  return loop_->start(*broker_, std::move(connected.watch));
}

// Lets the loop look at the broker's socket once, whether it has anything to say or not: what is posted from
// posted work runs after a poll of all sockets.
void SessionBase::let_broker_speak() {
  if (std::exchange(yield_posted_, true)) return;
  mailbox_->post([this] {
    mailbox_->post([this] {
      yield_posted_ = false;
      lifecycle().relay()->broker_had_its_turn();
    });
  });
}

// A client that has left unnoticed would keep its deliveries and its place. And a heartbeat to its closed TCP
// socket would make the kernel discard the publishes that are still in there.
void SessionBase::check_unread_client() {
  if (lifecycle().state() != Lifecycle::State::running || !client_->is_paused() ||
      !client_->socket().has_peer_ended())
    return;
  has_client_ended_unread_ = true;
  lifecycle().on_client_socket_end("the peer closed the connection");
}

bool SessionBase::has_unread_input() const {
  return !client_->is_closed() &&
         ((client_->is_paused() && !client_->unread().empty()) || client_->socket().has_bytes_to_read());
}

void SessionBase::check_no_ack_read() {
  if (state_.unread_no_ack != 0 && client_->outbox().empty() && client_->socket().has_peer_read_all())
    state_.unread_no_ack = 0;
}

bool SessionBase::sees_client_socket() const {
  return client_->socket().is_tcp_peer_visible();
}

void SessionBase::flush_no_ack() {
  if (state_.unread_no_ack == 0 || client_->flush_last()) return;
  state_.shared.meter->losses().add(LossKind::no_ack_session, {}, "the consumer did not read them in time");
  tell_trouble("no_ack unread", "",
               "a consumer has not read its last no_ack deliveries in time, and they are lost",
               lifecycle().about({{"bytes", client_->outbox().pending()}}), spdlog::level::err);
}

uint64_t SessionBase::client_write_position() const {
  return client_->received_bytes() + client_->socket().incoming_bytes_max();
}

// The position may lie too far ahead, so an empty socket counts too.
bool SessionBase::has_handled_client_up_to(uint64_t position) {
  return client_read_position() >= position || lifecycle().has_input_ended() ||
         client_write_position() == client_read_position();
}

bool SessionBase::read_gone_socket() {
  if (!client_->read_now()) return has_client_ended_unread_ && !client_->has_ended();
  post_turn();
  return true;
}

void SessionBase::release() {
  connector_.reset();
  client_->close();
  if (broker_ != nullptr) broker_->close();
  loop_->close();  // destroy() follows
}

void SessionBase::destroy() {
  destroy_parts();
  client_.reset();
  broker_.reset();
  const auto ended = std::move(ended_);
  ended(state_.session_id);  // another thread deletes the session now
}

// --- time ---

void SessionBase::wake_within(uint64_t ms) {
  // A tick that is due already stays: busy turns must not put it off again and again.
  if (next_tick_ms_ != 0 && next_tick_ms_ <= now_ms() + ms) return;
  next_tick_ms_ = now_ms() + ms;
  loop_->start_timer(ms);
}

void SessionBase::start_heartbeat(Side side, uint16_t interval_s) {
  (side == Side::client ? client_heartbeat_ : broker_heartbeat_).start(interval_s, now_ms());
}

void SessionBase::on_timer() {
  uint64_t next_ms = loop_->idle_tick_ms();
  next_tick_ms_ = 0;
  check_unread_client();
  check_no_ack_read();
  tick();
  if (lifecycle().is_open()) {
    client_->release_idle();
    if (broker_ != nullptr) broker_->release_idle();
    lifecycle().relay()->tick();
    next_ms = std::min({next_ms, client_heartbeat_.next_ms(), broker_heartbeat_.next_ms()});
    if (state_.deliveries_stopped()) next_ms = std::min(next_ms, Lifecycle::closing_tick_ms);
  }
  if (Relay* const relay = lifecycle().relay())
    relay->account_for_waits(broker_.get(), lifecycle().deadlines().is_set(Deadline::broker_close));
  wake_within(std::max<uint64_t>(std::min(next_ms, lifecycle().deadlines().next_in_ms()), 1));
  turn();
}

}  // namespace bellhop

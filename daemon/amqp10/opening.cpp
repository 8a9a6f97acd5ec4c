#include "daemon/amqp10/opening.h"

#include <algorithm>
#include <utility>

#include "config/login_flaws.h"
#include "daemon/broker/client_login.h"
#include "daemon/broker/lockout.h"
#include "daemon/broker/sidecar_info.h"
#include "daemon/log/trouble.h"
#include "daemon/proxy/session/login.h"

namespace bellhop::amqp10 {

namespace {

constexpr size_t opening_frame_bytes_max = 128 * 1024;
constexpr uint32_t own_frame_bytes_max = 256 * 1024;  // a leg's buffer holds whole frames
constexpr uint32_t sent_frame_bytes_max = 1024 * 1024;
constexpr uint64_t pipelines_poll_ms = 25;
constexpr std::string_view vhost_prefix = "vhost:";
constexpr const char* too_old = "AMQP 1.0 through bellhop needs RabbitMQ 4.0 or later";

bool offers(const Value& mechanisms, std::string_view name) {
  if (mechanisms.text() == name) return true;
  v1::Items items(mechanisms);
  while (const auto item = items.next()) {
    if (item->text() == name) return true;
  }
  return false;
}

// `open` then borrows from `storage`. A client's own property of that name stays.
void add_sidecar_property(Composite& open, Buffer& storage) {
  constexpr size_t frame_header_bytes = 8;
  Value& properties = open[v1::Open::properties];
  const std::string text = own_sidecar_property(frame_header_bytes + v1::encoded_bytes(open));
  if (text.empty() || (!properties.is_null() && properties.type() != v1::Type::map)) return;
  const size_t begin = v1::begin_compound(storage);
  size_t pairs = 1;
  for (v1::Items items(properties); const auto pair = items.next_pair(); ++pairs) {
    if (pair->key.text() == sidecar_property) return;
    v1::put_value(storage, pair->key);
    v1::put_value(storage, pair->value);
  }
  v1::put_value(storage, v1::symbol_value(sidecar_property));
  v1::put_value(storage, v1::string_value(text));
  v1::end_map(storage, begin, pairs);
  properties = v1::encoded_value(storage);
}

Terms::Peer peer_of(const Composite& open) {
  return {
      std::clamp(open.u32(v1::Open::max_frame_size, UINT32_MAX), v1::frame_min_bytes, sent_frame_bytes_max),
      own_frame_bytes_max, open.u32(v1::Open::idle_time_out)};
}

}  // namespace

void Opening::run() {
  while (parts_.lifecycle.is_opening() && step()) {
  }
}

// False: more has to come.
bool Opening::step() {
  using enum Step;
  if (step_ == connecting || step_ == done) return false;
  if (step_ == pipelines) return pass_open_on();
  const bool is_clients =
      step_ == client_header || step_ == init || step_ == response || step_ == second_header || step_ == open;
  Link& link = is_clients ? *parts_.client : *parts_.broker;
  const Bytes unread = link.unread();
  if (step_ == client_header || step_ == second_header || step_ == broker_header ||
      step_ == broker_second_header) {
    if (unread.size() < sizeof v1::amqp_header) return false;
    link.consume(sizeof v1::amqp_header);
    const Bytes header = unread.first(sizeof v1::amqp_header);
    is_clients ? on_client_header(header) : on_broker_header(header);
    return true;
  }
  const v1::SplitResult split = v1::split_frame(unread, opening_frame_bytes_max);
  if (split.status == proto::Split::need_more) {
    link.expect(split.need_bytes);
    return false;
  }
  Composite performative;
  const auto decoded = split.status == proto::Split::error ? Result<Bytes>(Error{split.problem})
                       : split.frame.body.empty() ? Bytes{}
                                                  : v1::decode_performative(split.frame, performative);
  if (!decoded) {
    const std::string text =
        std::string(is_clients ? "FRAME_ERROR - " : "the broker broke the protocol: ") + decoded.error();
    step_ >= open ? close(is_clients ? condition::framing_error : condition::internal_error, text)
                  : fail(text);
    return false;
  }
  link.consume(split.frame.raw.size());
  if (!split.frame.body.empty()) on_frame(split.frame, performative);
  return true;
}

void Opening::on_frame(const v1::Frame& frame, Composite& performative) {
  const auto is = [&](Step step, Descriptor descriptor) {
    return step_ == step && performative.descriptor == descriptor;
  };
  if (is(Step::mechanisms, Descriptor::sasl_mechanisms)) return on_mechanisms(performative, frame.raw);
  if (is(Step::init, Descriptor::sasl_init)) return on_init(performative, frame.raw);
  if (is(Step::outcome, Descriptor::sasl_outcome)) return on_outcome(performative, frame.raw);
  if (is(Step::open, Descriptor::open)) return on_open(performative);
  if (is(Step::broker_open, Descriptor::open)) return on_broker_open(performative);
  if (is(Step::outcome, Descriptor::sasl_challenge) && !has_own_login()) {
    put(to_client(), frame.raw);
    step_ = Step::response;
  } else if (is(Step::response, Descriptor::sasl_response)) {
    put(to_broker(), frame.raw);
    step_ = Step::outcome;
  } else if (is(Step::broker_open, Descriptor::close)) {
    v1::put_frame(to_client(), 0, {Descriptor::open, {v1::string_value("bellhop")}});
    put(to_client(), frame.raw);
    fail("closed by the broker: " + error_text(performative[v1::Close::error]));
  } else {
    const std::string text = "COMMAND_INVALID - " + std::string(v1::name_of(performative.descriptor)) +
                             " is out of order in the handshake";
    step_ >= Step::open ? close(condition::illegal_state, text) : fail(text);
  }
}

// --- refusals ---

void Opening::fail(std::string reason) {
  parts_.lifecycle.refuse(std::move(reason));
  parts_.lifecycle.log_end();
}

// Precondition: the client has the AMQP header.
void Opening::close(std::string_view condition, std::string text) {
  Buffer storage;
  v1::put_frame(to_client(), 0, {Descriptor::open, {v1::string_value("bellhop")}});
  v1::put_frame(to_client(), 0, {Descriptor::close, {v1::error_value(storage, condition, text)}});
  fail(std::move(text));
}

// Precondition: the client has at most the SASL header.
void Opening::play_broker(std::string_view condition, std::string text) {
  refusal_condition_ = condition;
  refusal_text_ = std::move(text);
  parts_.broker_leg.drop();
  if (has_sasl_) return offer_own_mechanisms();
  put(to_client(), v1::amqp_header);
  step_ = Step::open;
}

// --- headers ---

void Opening::on_client_header(Bytes header) {
  if (step_ == Step::second_header) {
    put(to_client(), v1::amqp_header);
    if (!std::ranges::equal(header, v1::amqp_header))
      return fail("another protocol than AMQP 1.0 follows SASL");
    step_ = Step::open;
    return;
  }
  has_sasl_ = std::ranges::equal(header, v1::sasl_header);
  const bool needs_sasl =
      !parts_.state.config().broker.can_log_in() || (parts_.tcp != nullptr && !parts_.tcp->users.empty());
  if (has_sasl_ || needs_sasl) put(to_client(), v1::sasl_header);
  // Specification section 2.2: answered with the header that is needed here.
  if (!has_sasl_ && needs_sasl) return fail("an AMQP 1.0 client must log in with SASL");
  parts_.lifecycle.begin_connecting();
  if (parts_.refusal.empty()) {
    step_ = Step::connecting;
    return parts_.io.connect(*parts_.state.snapshot, false);
  }
  parts_.lifecycle.begin_handshake();
  play_broker(condition::resource_limit_exceeded, parts_.refusal);
}

void Opening::on_connected(const config::BrokerUrl& url) {
  url_ = &url;
  parts_.lifecycle.begin_handshake();
  step_ = Step::broker_header;
}

void Opening::on_broker_header(Bytes header) {
  if (step_ == Step::broker_second_header) {
    step_ = Step::broker_open;
    if (!std::ranges::equal(header, v1::amqp_header))
      close(condition::internal_error, "the broker broke the protocol: a wrong header follows SASL");
  } else if (std::ranges::equal(header, v1::sasl_header)) {
    step_ = Step::mechanisms;
  } else if (as_text(header).starts_with("AMQP")) {
    play_broker(condition::not_implemented,
                std::string("NOT_IMPLEMENTED - ") + too_old + ", and the broker does not speak it");
  } else {
    play_broker(condition::internal_error,
                "INTERNAL_ERROR - the broker answers with no AMQP header: if it speaks TLS there, the URL "
                "should begin with amqps://");
  }
}

// --- SASL ---

bool Opening::has_own_login() const {
  const config::Broker& broker = parts_.state.config().broker;
  return broker.has_credentials() || (broker.has_certificate_login(*url_) && offers_external_);
}

void Opening::on_mechanisms(const Composite& mechanisms, Bytes frame) {
  offers_plain_ = offers(mechanisms[v1::SaslMechanisms::mechanisms], "PLAIN");
  offers_external_ = offers(mechanisms[v1::SaslMechanisms::mechanisms], "EXTERNAL");
  if (parts_.state.config().broker.has_credentials() && !offers_plain_)
    return play_broker(
        condition::internal_error,
        "INTERNAL_ERROR - the broker offers no PLAIN login, and bellhop's credentials need it");
  if (!has_sasl_ && !has_own_login())
    return play_broker(
        condition::unauthorized_access,
        "ACCESS_REFUSED - the broker offers no EXTERNAL login, so the client must log in with SASL");
  if (!has_sasl_) return log_in();
  if (has_own_login() || (parts_.tcp != nullptr && !parts_.tcp->users.empty())) return offer_own_mechanisms();
  put(to_client(), frame);
  step_ = Step::init;
}

void Opening::offer_own_mechanisms() {
  const Value names[] = {v1::symbol_value("PLAIN"), v1::symbol_value("ANONYMOUS")};
  const bool checks_users = parts_.tcp != nullptr && !parts_.tcp->users.empty();
  Buffer array;
  v1::put_array(array, v1::Type::symbol, std::span(names).first(checks_users ? 1 : 2));
  v1::put_frame(to_client(), 0, {Descriptor::sasl_mechanisms, {v1::encoded_value(array)}});
  step_ = Step::init;
}

void Opening::on_init(const Composite& init, Bytes frame) {
  const std::string mechanism(init.text(v1::SaslInit::mechanism));
  const SaslLogin login = login_of(mechanism, std::string(init.text(v1::SaslInit::initial_response)));
  client_user_ = login.user;
  const auto checked = check_login(parts_.state, parts_.tcp, mechanism, login);
  if (!checked || !refusal_condition_.empty()) {
    v1::put_frame(to_client(), 0,
                  {Descriptor::sasl_outcome, {v1::ubyte_value(checked ? v1::sasl_ok : v1::sasl_auth)}});
    step_ = Step::second_header;
    if (!checked) parts_.lifecycle.refuse(checked.error());
  } else if (has_own_login()) {
    log_in();
  } else {
    parts_.state.broker_user = login.user;
    parts_.state.login_id = login_id_of(login, parts_.state.session_id);
    put(to_broker(), frame);
    step_ = Step::outcome;
  }
}

// With a certificate the broker derives the user by rules of its own, so broker_user stays unknown.
void Opening::log_in() {
  SessionState& state = parts_.state;
  const config::Broker& broker = state.config().broker;
  terms_.has_own_login = true;
  std::string response;
  if (broker.has_credentials()) {
    state.broker_user = broker.username_for(*url_);
    state.has_own_login = true;
    response = plain_response(state.broker_user, broker.password_for(*url_));
  }
  v1::put_frame(
      to_broker(), 0,
      {Descriptor::sasl_init,
       {v1::symbol_value(state.has_own_login ? "PLAIN" : "EXTERNAL"), v1::binary_value(as_bytes(response))}});
  step_ = Step::outcome;
}

void Opening::on_outcome(const Composite& outcome, Bytes frame) {
  if (has_sasl_) put(to_client(), frame);
  if (outcome.u32(v1::SaslOutcome::code) == v1::sasl_ok) {
    put(to_broker(), v1::amqp_header);
    if (!has_sasl_) put(to_client(), v1::amqp_header);
    step_ = has_sasl_ ? Step::second_header : Step::open;
    return;
  }
  std::string reason = "ACCESS_REFUSED - the broker has refused the login";
  if (parts_.state.has_own_login)
    reason += " (bellhop logged in as user '" + parts_.state.broker_user +
              "': check the credentials under broker in its configuration)" +
              config::refused_login_hint(parts_.state.config().broker, *url_);
  if (terms_.has_own_login) {
    lockout().note_refused(reason);
    lockout().note_refused_clients("clients of AMQP 1.0, which have no spool");
  }
  has_sasl_ ? fail(std::move(reason)) : play_broker(condition::unauthorized_access, std::move(reason));
}

// --- open ---

void Opening::on_open(Composite& open) {
  if (!refusal_condition_.empty()) return close(refusal_condition_, refusal_text_);
  SessionState& state = parts_.state;
  const Value& properties = open[v1::Open::properties];
  const auto name = v1::find_in_map(properties, "connection_name").as_text();
  state.meter.set_client(name.value_or(
      v1::find_in_map(properties, "product").as_text().value_or(open.text(v1::Open::container_id))));
  const std::string_view hostname = open.text(v1::Open::hostname);
  const std::string asked(hostname.starts_with(vhost_prefix) ? hostname.substr(vhost_prefix.size()) : "/");
  const auto vhost = vhost_at_broker(state.config().broker, *url_, asked);
  if (!vhost) return close(condition::not_allowed, vhost.error());
  state.vhost = vhost.value();
  terms_.client = peer_of(open);
  const std::string named = std::string(vhost_prefix) + state.vhost;
  // Without a name the broker would choose its default_vhost, which need not be "/".
  const config::Broker& broker = state.config().broker;
  if (url_->vhost || !broker.vhosts.empty() || broker.vhost_map.contains(asked))
    open[v1::Open::hostname] = v1::string_value(named);
  terms_.client_channel_max =
      static_cast<uint16_t>(std::min<uint32_t>(open.u32(v1::Open::channel_max, UINT16_MAX), UINT16_MAX - 1));
  open[v1::Open::channel_max] = v1::ushort_value(static_cast<uint16_t>(terms_.client_channel_max + 1));
  open[v1::Open::max_frame_size] = uint_value(own_frame_bytes_max);
  open[v1::Open::idle_time_out] = uint_value(state.config().broker.heartbeat_ms);
  Buffer announced;
  add_sidecar_property(open, announced);
  v1::put_frame(to_broker(), 0, open);
  step_ = Step::broker_second_header;
}

void Opening::on_broker_open(Composite& open) {
  SessionState& state = parts_.state;
  const std::string_view version = v1::find_in_map(open[v1::Open::properties], "version").text();
  state.broker_version = version_in(version);
  if (state.broker_version.first == 3)
    return close(condition::not_implemented,
                 std::string("NOT_IMPLEMENTED - ") + too_old + ", and the broker is " + std::string(version));
  terms_.broker = peer_of(open);
  terms_.client.sends_frame_bytes = std::min(terms_.broker.takes_frame_bytes, own_frame_bytes_max);
  // If the broker allows only one session, the client gets it.
  const auto last = static_cast<uint16_t>(
      std::min<uint32_t>(open.u32(v1::Open::channel_max, UINT16_MAX), terms_.client_channel_max + 1U));
  if (last != 0) terms_.private_channel = last;
  terms_.client_channel_max = last == 0 ? uint16_t{0} : static_cast<uint16_t>(last - 1);
  open[v1::Open::channel_max] = v1::ushort_value(terms_.client_channel_max);
  open[v1::Open::max_frame_size] = uint_value(terms_.client.sends_frame_bytes);
  open[v1::Open::idle_time_out] = uint_value(
      static_cast<uint32_t>(state.config().broker.client_heartbeat_ms(terms_.broker.idle_time_out_ms)));
  v1::put_frame(held_open_, 0, open);
  parts_.lifecycle.deadlines().set(Deadline::pipelines, static_cast<uint64_t>(Control::wait_max.count()));
  step_ = Step::pipelines;
}

bool Opening::pass_open_on() {
  Deadlines& deadlines = parts_.lifecycle.deadlines();
  if (!deadlines.is_due(Deadline::pipelines) &&
      parts_.state.shared.control.holds_clients(parts_.state.vhost)) {
    // The delay is bellhop's own, so it does not count against the client.
    deadlines.set(Deadline::client, parts_.state.config().limits.handshake_timeout_ms);
    parts_.io.wake_within(pipelines_poll_ms);
    return false;
  }
  deadlines.clear(Deadline::pipelines);
  put(to_client(), std::exchange(held_open_, {}));
  step_ = Step::done;
  return true;
}

}  // namespace bellhop::amqp10

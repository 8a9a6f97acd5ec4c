#include "daemon/proxy/session/second_leg.h"

#include <algorithm>
#include <utility>

#include "daemon/broker/sidecar_info.h"
#include "proto/table.h"

namespace bellhop {

namespace {

// The name is what RabbitMQ's management page and its log show.
Buffer second_properties(const SessionState& session, const std::string& purpose) {
  const std::string client = session.meter.client();
  Buffer fields;
  proto::put_field(fields, "product", "bellhop");
  proto::put_field(fields, "connection_name",
                   "bellhop " + purpose + ", session " + std::to_string(session.session_id) +
                       (client.empty() ? "" : " (" + client + ")"));
  return client_properties(
      fields, {"publisher_confirms", "basic.nack", "connection.blocked", "authentication_failure_close"});
}

}  // namespace

Result<ClientLogin::Terms> SecondLeg::terms_at(const config::BrokerUrl& url) const {
  auto terms = parts_.upstream.login_again(config_->broker, url);
  if (!terms) return terms;
  proto::StartOk& start_ok = terms.value().start_ok;
  start_ok.client_properties =
      second_properties(parts_.session, connection_.is_late() ? "late publishes" : "retries and parks");
  start_ok = with_sidecar_property(start_ok);
  return terms;
}

Result<ClientLogin::Terms> SecondLeg::connect() {
  const std::shared_ptr<const Snapshot> snapshot = parts_.session.shared.current.get();
  config_ = snapshot->config;
  const bool takes_any_node = connection_.is_late();
  using Url = Result<const config::BrokerUrl*>;
  const Url url =
      takes_any_node ? Url(&config_->broker.urls.front()) : parts_.upstream.url_in(config_->broker);
  if (!url) return Error{url.error()};
  auto terms = terms_at(*url.value());
  if (!terms) return terms;
  SessionLoop::Search search{
      .snapshot = *snapshot, .nodes = parts_.session.shared.nodes, .has_one_round = true};
  if (!takes_any_node) {
    search.only_url = url.value();
    search.same_node_as = parts_.first_link.get();
  }
  connector_ = parts_.loop.connect(search, [this](Result<Connected> result) {
    on_connected(std::move(result));
    parts_.turn();
  });
  heartbeat_.start(terms.value().tune_ok->heartbeat_s, parts_.host.now_ms());
  return terms;
}

void SecondLeg::on_connected(Result<Connected> result) {
  connector_.reset();
  if (!result) return connection_.on_lost(result.error());
  Connected& connected = result.value();
  if (auto terms = terms_at(*connected.url); terms && connection_.is_late())
    connection_.log_in_with(std::move(terms.value()));
  link_ = std::make_unique<Link>(parts_.loop.make_socket(std::move(connected.fd), std::move(connected.tls)),
                                 static_cast<LinkOwner&>(*this), connected.answer);
  if (auto started = parts_.loop.start(*link_, std::move(connected.watch)); !started)
    return connection_.on_lost(started.error());
  connection_.on_connected(link_->outbox());
  handle_frames();
}

void SecondLeg::disconnect() {
  connector_.reset();
  config_.reset();
  if (!has_link()) return;
  link_->flush();  // a close-ok
  link_->close();
}

void SecondLeg::on_bytes(Link&) {
  handle_frames();
  parts_.turn();
}

void SecondLeg::on_end(Link&, std::string reason) {
  connection_.on_lost(reason);
  parts_.turn();
}

void SecondLeg::handle_frames() {
  using namespace proto;
  const size_t frame_max = std::max<size_t>(handshake_frame_bytes_max, parts_.session.broker_frame_bytes_max);
  while (has_link()) {
    const SplitResult split = split_frame(link_->unread(), frame_max, broker_header_frame_bytes_max);
    if (split.status == Split::need_more) return link_->expect(split.need_bytes);
    if (split.status == Split::error) return connection_.on_lost(split.problem);
    link_->consume(split.frame.raw.size());
    connection_.on_frame(split.frame);
  }
}

// The session ticks often enough, since its first connection has the same heartbeat. RabbitMQ goes on sending
// heartbeats to a connection that it blocks, and expects none from it.
void SecondLeg::end_turn(bool session_ends) {
  if (connection_.is_open() && !heartbeat_.beat(*link_, link_->outbox().empty(), parts_.host.now_ms()))
    connection_.on_lost("missed heartbeats");
  connection_.advance(session_ends);
  if (has_link()) {
    link_->flush();
  } else {
    link_.reset();
  }
}

void SecondLeg::release_idle() {
  if (has_link()) link_->release_idle();
}

}  // namespace bellhop

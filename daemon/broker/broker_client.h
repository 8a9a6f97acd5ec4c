// bellhop's own connection to a broker, for a thread that may wait. It logs in with the configuration's
// credentials and opens channel 1 for declarations. Its owner uses further channels either a whole method or
// message at a time, or frame by frame (frame_connection.h). One thread; its calls block.
#pragma once

#include <list>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "config/config.h"
#include "daemon/broker/client_login.h"
#include "daemon/broker/declarations.h"
#include "daemon/broker/frame_connection.h"
#include "daemon/broker/incoming.h"

namespace bellhop {

// The virtual host that a client gets which asks for the default: the URL's own if it names one; else "/", or
// the first of `vhosts` if those leave "/" out; through vhost_map.
std::string default_vhost(const config::Broker& broker, const config::BrokerUrl& url);
// Those that the configuration names, else the default one.
std::set<std::string> named_vhosts(const config::Broker& broker, const config::BrokerUrl& url);
// Whether a client may open others than these.
inline bool clients_choose_vhost(const config::Broker& broker, const config::BrokerUrl& url) {
  return !url.vhost && broker.vhosts.empty();
}

class BrokerClient : public FrameConnection {
 public:
  struct Answer {
    enum class Kind { done, refused, lost };
    Kind kind = Kind::done;
    uint16_t code = 0;      // of the channel's close (refused) or the connection's (lost); 0: neither
    std::string text = {};  // why not, for a person
    uint32_t messages = 0, consumers = 0;  // of a queue that is there
  };

  // Connects to one URL. `broker` and `url` outlive it. `tls` and `stop_fd` are as in connect_blocking.
  static Result<std::unique_ptr<BrokerClient>> open(const config::Broker& broker,
                                                    const config::BrokerUrl& url,
                                                    const std::shared_ptr<const TlsContext>& tls,
                                                    int stop_fd = -1);

  // Call it before anything below. Heartbeats are sent only during a call. The broker's frame_max still
  // holds. Errors: the broker refuses, or the configuration has no credentials for this URL.
  Result<void> log_in(std::string vhost, uint16_t heartbeat_s = 0,
                      uint32_t frame_bytes_max = default_frame_bytes_max);
  // Why log_in() failed: the broker said no, and not just nothing; it offers no such login; it refuses the
  // virtual host.
  bool was_refused() const { return lacks_mechanism_ || refusal_code_ != 0; }
  bool lacks_mechanism() const { return lacks_mechanism_; }
  bool refuses_vhost() const { return refusal_code_ == proto::reply::not_allowed; }
  // The refusal may end by itself: a connection limit is reached, or the virtual host is down.
  bool was_refused_for_now() const;
  const config::Broker& broker() const { return broker_; }
  const config::BrokerUrl& url() const { return url_; }
  const std::string& vhost() const { return vhost_; }
  // Whom the broker takes it for; empty when that was the certificate's to say.
  std::string user() const;
  // The broker's properties and the limits that were agreed.
  const BrokerGreeting& greeting() const { return greeting_; }
  std::pair<int, int> broker_version() const { return greeting_.version(); }

  // Declares or binds. Here and below, the channel is open again after a refusal.
  Answer declare(const Declaration& item) { return send_declaration(item, put_declaration); }
  // Asks whether an exchange or a queue is there, whatever its properties: refused with 404 when it is not.
  Answer declare_passive(const Declaration& item) { return send_declaration(item, put_passive_declaration); }
  // Whether this user has the permissions to declare it: refused with 403 if not, else done. It changes
  // nothing. An exchange or a queue must not be there yet.
  Answer may_declare(const Declaration& item);
  // Whether a quorum queue runs. One that another connection is still creating does not: lost, with 541.
  Answer check_runs(const Declaration& queue);
  Answer delete_queue(std::string_view name);

  // For the owner's channels, from 2 on.
  Result<void> open_channel(uint16_t channel);
  // Sends the outbox and waits for the method `reply`. Whatever else comes on `channel` is dropped.
  Answer await_reply(uint16_t channel, uint32_t reply);
  // Sends the outbox and waits for what comes next. Nothing: none came in time.
  Result<std::optional<Incoming>> next_incoming(uint32_t timeout_ms);

 private:
  BrokerClient(const config::Broker& broker, const config::BrokerUrl& url, FileDescriptor fd,
               std::unique_ptr<TlsStream> tls, int stop_fd)
      : FrameConnection(std::move(fd), std::move(tls), stop_fd), broker_(broker), url_(url) {}
  Result<void> shake_hands(proto::Tune wanted);
  Result<Incoming> await_method(uint16_t channel, uint32_t method, Clock::time_point deadline);
  Answer send_declaration(const Declaration& item, decltype(put_declaration)* put_method);
  Answer await_control_reply(uint32_t reply);

  const config::Broker& broker_;
  const config::BrokerUrl& url_;
  std::string vhost_;
  BrokerGreeting greeting_;
  uint16_t refusal_code_ = 0;
  bool lacks_mechanism_ = false;
  std::list<Incoming> set_aside_;  // came on the owner's channels during a wait for another one
};

}  // namespace bellhop

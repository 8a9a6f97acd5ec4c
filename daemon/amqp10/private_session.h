// PrivateSession: serves the relay's private channel (broker/private_channel.h) on an AMQP session of its
// own, which begins at the first need.
//
//   publish                    a link without an address; `released` is a return
//   declare, bind              a request to /management
//   passive exchange.declare   attach a sender, and detach
//   basic.get, to renew        attach a receiver without credit, and detach
//
// Requests wait in a queue of their own, so an alarm holds up nothing else. A question is asked alone. A
// refusal closes the channel, as in 0-9-1, but only when all that was sent has its outcome: unlike there, the
// messages behind a refused one succeed.
//
// One thread (the session's).
#pragma once

#include <list>

#include "daemon/amqp10/bridge.h"
#include "daemon/amqp10/private_requests.h"
#include "proto/amqp10/view.h"

namespace bellhop::amqp10 {

class PrivateSession {
 public:
  // `channel`: the session's, of AMQP 1.0.
  PrivateSession(Bridge& bridge, uint16_t channel) : bridge_(bridge), channel_(channel) {}

  // These two do not call the relay.
  void on_relay_frame(const RelayOutput::Part& part);
  void on_broker_frame(const Composite& performative, Bytes payload);
  // Gives the broker a new token for the connection.
  void renew_secret(std::string_view password);
  // True: something has moved.
  bool pump();
  // By a broker alarm.
  bool is_blocked() const { return live_ && live_->window.is_closed_by_peer(); }

 private:
  enum Handle : uint32_t { publishes, requests, responses, probes, handle_count };
  struct Request {
    enum class Kind : uint8_t { publish, management, exchange_probe, queue_probe, secret } kind;
    uint32_t method = 0;
    std::string exchange = {}, name = {};  // name: a routing key, or a probe's queue
    std::string message_id = {};
    uint64_t tag = 0;
    Buffer header = {}, body = {};  // body: of a management request, all of it
    uint64_t body_bytes = 0;
    proto::TopologyMethod topology = {};
    bool is_whole() const { return kind != Kind::publish || (!header.empty() && body.size() == body_bytes); }
  };
  struct OwnLink {
    bool is_asked = false, is_attached = false, is_detaching = false;
    uint32_t count = 0, limit = 0;  // of deliveries
    uint64_t bytes_max = 0;
  };
  // All that ends with the AMQP session.
  struct Live {
    Window window{false};
    OwnLink links[handle_count];
    IdMap<Request> sent;  // publishes, by delivery id
  };

  void on_relay_method(Bytes payload);
  void on_outcomes(const Composite& disposition);
  void on_detach(const Composite& detach);
  void on_response();
  void on_end(const Composite& end);
  void refuse(Refusal refusal, uint32_t method);
  void refuse(const Value& error);
  bool send(Request& request);
  bool has_link(Handle handle, std::string_view address, bool role);
  bool begin_message(Handle handle, Request& request);

  Bridge& bridge_;
  const uint16_t channel_;
  std::optional<Live> live_;
  std::list<Request> waiting_;
  std::optional<Request> asked_;  // the question whose answer is awaited
  Outgoing outgoing_;             // of the first that waits
  size_t written_bytes_ = 0;      // of its body
  uint64_t last_tag_ = 0, last_request_id_ = 0;
  std::optional<std::pair<Refusal, uint32_t>> refusal_;  // with its method; the close is still to be said
  bool awaits_close_ok_ = false;
  Buffer response_;
  Buffer answers_;  // for the relay
  v1::ViewReader views_;
};

}  // namespace bellhop::amqp10

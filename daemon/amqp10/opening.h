// Opening: the interleaved opening of both legs, from the client's protocol header to the broker's `open`.
// The rules of docs/internals/decisions.md, "Who may log in", hold.
//
//   client                bellhop                 broker
//     SASL header ─────────────────────────────► SASL header
//     mechanisms ◄──────────────────────────────  mechanisms
//     init ─────────────── credentials ────────► init
//     outcome ◄─────────────────────────────────  outcome
//     header, open ─────── one more session ───► header, open
//     open ◄────────────── one session fewer ───  open
//
// A client can be told why it is refused only by a `close`, so bellhop then plays the broker up to there.
// What a client sends ahead waits in its buffer. One thread (the session's).
#pragma once

#include <string>

#include "daemon/amqp10/names.h"
#include "daemon/proxy/session/lifecycle.h"
#include "daemon/wire/link.h"

namespace bellhop::amqp10 {

// What the two `open` frames have settled.
struct Terms {
  struct Peer {
    uint32_t takes_frame_bytes = 0, sends_frame_bytes = 0;
    uint32_t idle_time_out_ms = 0;  // how often it wants to hear from bellhop
  };
  Peer client, broker;
  uint16_t client_channel_max = 0;
  std::optional<uint16_t> private_channel;
  bool has_own_login = false;  // by bellhop's credentials or certificate
};

class Opening {
 public:
  // All outlive it. `refusal`, when not empty, is what the client is told instead of being served.
  struct Parts {
    SessionState& state;
    SessionIo& io;
    Lifecycle& lifecycle;
    BrokerLeg& broker_leg;
    const std::unique_ptr<Link>& client;
    const std::unique_ptr<Link>& broker;
    const config::TcpListen* tcp;
    const std::string& refusal;
  };
  explicit Opening(const Parts& parts) : parts_(parts) {}

  void on_connected(const config::BrokerUrl& url);
  // Takes all steps that the two buffers allow.
  void run();
  // The client has the broker's `open`.
  bool is_done() const { return step_ == Step::done; }
  const Terms& terms() const { return terms_; }
  const std::string& client_user() const { return client_user_; }

 private:
  enum class Step {
    client_header,
    connecting,
    broker_header,
    mechanisms,
    init,
    outcome,
    response,
    second_header,
    open,
    broker_second_header,
    broker_open,
    pipelines,
    done
  };

  bool step();
  void on_client_header(Bytes header);
  void on_broker_header(Bytes header);
  void on_frame(const v1::Frame& frame, Composite& performative);
  void on_mechanisms(const Composite& mechanisms, Bytes frame);
  void offer_own_mechanisms();
  void on_init(const Composite& init, Bytes frame);
  void log_in();
  void on_outcome(const Composite& outcome, Bytes frame);
  void on_open(Composite& open);
  void on_broker_open(Composite& open);
  bool pass_open_on();
  bool has_own_login() const;
  void play_broker(std::string_view condition, std::string text);
  void close(std::string_view condition, std::string text);
  void fail(std::string reason);
  Buffer& to_client() const { return parts_.client->outbox().tail(); }
  Buffer& to_broker() const { return parts_.broker->outbox().tail(); }

  const Parts parts_;
  Step step_ = Step::client_header;
  const config::BrokerUrl* url_ = nullptr;
  bool has_sasl_ = false;                                // the client began with SASL
  bool offers_plain_ = false, offers_external_ = false;  // the broker's mechanisms
  std::string client_user_;
  std::string_view refusal_condition_;  // not empty: bellhop plays the broker
  std::string refusal_text_;
  Terms terms_;
  Buffer held_open_;
};

}  // namespace bellhop::amqp10

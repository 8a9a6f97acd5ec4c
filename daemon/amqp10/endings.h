// Endings: ends links and AMQP sessions, whoever begins: the client, the broker, the relay or bellhop.
//
//   client's detach ─► channel.close ─► relay ─► detach ─► broker
//           detach ◄─ channel.close-ok ◄─ relay ◄─ detach ◄─┘
//
// So the broker hears of an end only after the relay's last frames, and so does the client. An AMQP session
// closes all its links' channels, and says one `end` in the place of their detaches.
//
// One thread (the session's).
#pragma once

#include <set>

#include "daemon/amqp10/bridge.h"

namespace bellhop::amqp10 {

class Endings {
 public:
  explicit Endings(Bridge& bridge) : bridge_(bridge) {}

  // `frame` is a whole detach or end.
  void on_client_detach(AmqpLink& link, Bytes frame);
  void on_client_end(AmqpSession& session, Bytes frame);
  void on_broker_detach(AmqpLink& link, const Composite& detach, Bytes frame);
  void on_broker_end(AmqpSession& session, const Composite& end, Bytes frame);
  // bellhop's own, with an error for the client.
  void fail(AmqpLink& link, std::string_view condition, const std::string& text);
  void fail(AmqpSession& session, std::string_view condition, const std::string& text);
  // Their turn in the session's order has come.
  void close(AmqpLink& link);
  void close(AmqpSession& session);

  // The relay's channel.close for the broker; its channel.close, or without a reason its close-ok, for the
  // client. These two do not call the relay.
  void on_closed_up(AmqpLink& link);
  void on_closed_down(AmqpLink& link, const std::optional<proto::Close>& reason);

  // Takes the steps that are possible. True: there was one.
  bool pump();

 private:
  void ask(AmqpLink& link);
  void ask(AmqpSession& session);
  void lose_at_broker(AmqpLink& link, const Value& error);
  bool advance(AmqpLink& link);
  bool advance(AmqpSession& session);
  void send_end(Leg& leg, uint16_t channel, Composite own, Bytes error, Bytes frame);

  Bridge& bridge_;
  std::set<uint16_t> links_, sessions_;  // that are ending, by their channels
  Buffer as_client_, as_broker_;         // frames for the relay
};

// The condition for a reply code of the relay.
std::string_view condition_of(uint16_t reply_code);
// The reverse, for an encoded error.
uint16_t reply_code_of(const Value& error);

}  // namespace bellhop::amqp10

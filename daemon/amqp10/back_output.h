// BackOutput: reads what the relay says to its broker, and writes it as AMQP 1.0: publishes and the outcomes
// of deliveries. The private channel's frames go to PrivateSession. One thread (the session's).
#pragma once

#include "daemon/amqp10/endings.h"
#include "daemon/amqp10/private_session.h"

namespace bellhop::amqp10 {

class BackOutput {
 public:
  BackOutput(Bridge& bridge, Endings& endings, PrivateSession& private_session)
      : bridge_(bridge), endings_(endings), private_session_(private_session) {}

  // True: something has moved.
  bool pump();

 private:
  using Part = RelayOutput::Part;

  bool take(AmqpLink& link, const Part& part);
  void on_method(AmqpLink& link, Bytes payload);
  void on_settle(AmqpLink& link, const proto::Settle& settle, bool is_ack);
  void begin_publish(AmqpLink& link, Bytes header_payload);
  bool write(AmqpLink& link, Bytes& body);

  Bridge& bridge_;
  Endings& endings_;
  PrivateSession& private_session_;
  v1::ViewReader views_;
  Buffer method_;   // the basic.publish whose header is next
  Buffer answers_;  // for the relay
};

}  // namespace bellhop::amqp10

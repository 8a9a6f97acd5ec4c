// FrontOutput: reads what the relay says to its client, and writes it as AMQP 1.0: deliveries, the outcomes
// of publishes, and the flows that keep link credit right.
//
// All links share the relay's output, so a closed window may hold it up only briefly. Then that link's frames
// go into a backlog, and the broker's window for its session closes too.
//
// One thread (the session's).
#pragma once

#include "daemon/amqp10/endings.h"
#include "proto/amqp10/view.h"

namespace bellhop::amqp10 {

class FrontOutput {
 public:
  FrontOutput(Bridge& bridge, Endings& endings) : bridge_(bridge), endings_(endings) {}

  // Only the relay's own output. True, here and below: something has moved.
  bool pump_output();
  // Also backlogs and credit.
  bool pump();
  // The client is leaving: nothing waits for its window or its socket any more.
  void hurry() { is_hurried_ = true; }
  // The broker's close, which the client gets in the place of the relay's.
  void set_close(Bytes frame) { close_.assign(frame.begin(), frame.end()); }

 private:
  using Part = RelayOutput::Part;

  bool may_write() const { return is_hurried_ || !bridge_.client.is_backed_up(); }
  bool take(AmqpLink& link, RelayOutput& output, const Part& part);
  void on_connection_method(Bytes payload);
  void on_method(AmqpLink& link, Bytes payload);
  void on_confirm(AmqpLink& link, const proto::Settle& confirm, bool is_nack);
  void begin_delivery(AmqpLink& link, Bytes header_payload);
  bool write(AmqpLink& link, Bytes& body, const std::shared_ptr<const void>& owner);
  void end_delivery(AmqpLink& link);
  bool begin_backlog(AmqpLink& link);
  bool pump_backlog(AmqpLink& link);
  bool may_replace(const AmqpLink& link) const;
  void send_answers(AmqpLink& link, bool is_held = false);
  bool put_marker(AmqpLink& link, const Channel& channel);
  bool update_credit(AmqpLink& link);

  Bridge& bridge_;
  Endings& endings_;
  v1::ViewReader views_;
  bool is_hurried_ = false;
  Buffer close_;
  Buffer frame_;                   // scratch
  std::vector<uint16_t> visited_;  // likewise
};

}  // namespace bellhop::amqp10

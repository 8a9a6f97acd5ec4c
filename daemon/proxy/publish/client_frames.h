// ClientFrames: the frames of the client for its channels. Opens channels, and gives publishes, methods and
// closes to the parts that they are for.
//
// One thread (the session's). Hot path.
//
// A client that breaks the protocol gets the same error code as from RabbitMQ 3.10, except in these cases:
//
// 1. It asks for more than connection.tune offered. It gets 530, whereas RabbitMQ closes the socket.
// 2. It opens a channel above channel_max. It gets 530, whereas RabbitMQ allows that.
// 3. It sends a longer body than its content header announced. It gets 501, whereas RabbitMQ waits for ever.
// 4. It sends properties that cannot be decoded. It gets 502, whereas RabbitMQ answers 541.
// 5. It nests argument tables more than 64 levels deep. It gets 501, whereas RabbitMQ allows that.
//
// The client gets the error at once. If earlier publishes without confirms still wait for an upload, bellhop
// forwards the whole ones as for a client that has left, so those of a new connection can overtake them. It
// drops and counts them instead if the client speaks AMQP 1.0, has unacknowledged deliveries or has not read
// what bellhop sent it. It also drops them if the error is in a method's arguments, or if the broker is the
// one that finds the error.
#pragma once

#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/publish/held_results.h"
#include "daemon/proxy/publish/publish_frames.h"
#include "daemon/proxy/publish/publish_pump.h"

namespace bellhop {

class ClientFrames : SessionPart {
 public:
  ClientFrames(const SessionPart& session, BrokerWriter& to_broker, Closing& closing,
               PublishFrames& publishes, PublishPump& pump)
      : SessionPart(session),
        to_broker_(to_broker),
        closing_(closing),
        publishes_(publishes),
        pump_(pump),
        held_(session) {}

  // A frame for a channel (not 0) of an open connection. Returns why it has to wait; it is then to be given
  // again.
  WaitReason on_frame(const proto::Frame& frame);
  // Once a turn: goes on with the results that had to wait.
  void pump() {
    if (!held_.empty()) pump_held();
  }

 private:
  WaitReason on_lease_frame(Channel& channel, const proto::Frame& frame);
  WaitReason offer(Channel& channel, const proto::Frame& frame);
  void pump_held();
  WaitReason on_channel_frame(Channel& channel, const proto::Frame& frame);
  bool is_refused_by_drain(uint32_t method) const;
  WaitReason on_publish_frame(Channel& channel, const proto::Frame& frame);

  BrokerWriter& to_broker_;
  Closing& closing_;
  PublishFrames& publishes_;
  PublishPump& pump_;
  HeldResults held_;
};

}  // namespace bellhop

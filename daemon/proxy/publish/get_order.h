// GetOrder: what a client says behind a basic.get waits for the get's answer. The broker is done with a get
// when it has sent the get-ok; bellhop may still have to fetch the payload, and to acknowledge a get with
// no_ack. Without the wait a later reply would overtake the get-ok, and a recover or a close would put a
// message back that the client has.
//
// 1. At first everything waits.
// 2. Once the get is delayed (a store is away, or 10 s have passed), publishes and acknowledgements go on.
//    Other methods still wait, because a client pairs replies with requests by their order.
// 3. A delayed get keeps no close waiting, of its channel or of the connection: the broker has the message
//    back, or it is parked if the broker has forgotten it.
//
// One thread (the session's).
#pragma once

#include "daemon/proxy/channel/channel.h"
#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/closing/halves.h"

namespace bellhop {

class GetOrder : SessionPart {
 public:
  GetOrder(const SessionPart& session, LowerHalf& lower) : SessionPart(session), lower_(lower) {}

  // Whether the channel's latest get keeps everything waiting (1).
  bool holds_all(const Channel& channel) const;
  // Whether it keeps this method of the client waiting. `payload` is the method frame's.
  bool holds(const Channel& channel, Bytes payload) const;
  // The get's place in the publish queue is given up: holds_all() has said no.
  void end_hold(Channel& channel);
  // The client closes its connection, or is gone. `has_waiting`: a channel's publish queue is not empty.
  void end_of_client_frames(bool has_waiting);

 private:
  bool is_delayed(const Channel& channel) const;

  LowerHalf& lower_;
  bool is_client_done_ = false;
};

}  // namespace bellhop

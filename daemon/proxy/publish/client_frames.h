// ClientFrames: the frames of the client for its channels. Opens channels, and gives publishes, methods and
// closes to the parts that they are for.
//
// One thread (the session's). Hot path.
#pragma once

#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/publish/publish_frames.h"
#include "daemon/proxy/publish/publish_pump.h"

namespace bellhop {

class ClientFrames : SessionPart {
 public:
  ClientFrames(const SessionPart& session, BrokerWriter& to_broker, Closing& closing,
               PublishFrames& publishes, PublishPump& pump)
      : SessionPart(session), to_broker_(to_broker), closing_(closing), publishes_(publishes), pump_(pump) {}

  // A frame for a channel (not 0) of an open connection. Returns why it has to wait; it is then to be given
  // again.
  WaitReason on_frame(const proto::Frame& frame);

 private:
  WaitReason on_channel_frame(Channel& channel, const proto::Frame& frame);
  bool is_refused_by_drain(uint32_t method) const;
  WaitReason on_publish_frame(Channel& channel, const proto::Frame& frame);

  BrokerWriter& to_broker_;
  Closing& closing_;
  PublishFrames& publishes_;
  PublishPump& pump_;
};

}  // namespace bellhop

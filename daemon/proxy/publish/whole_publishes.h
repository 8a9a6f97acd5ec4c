// WholePublishes: the fast path, for small publishes whose three frames are in the read buffer together. It
// looks a method up once for all that repeat it (LastPublish), and takes the shortcuts that the plan allows
// (config::Shortcuts):
//
//   1. the frames are relayed without being decoded
//   2. the stamp of an earlier publish is copied
//   3. else the PublishWriter writes it
//
// It knows no option of a route. Anything unusual is left to PublishFrames, with the same result.
// One thread (the session's). Hot path: allocates nothing, unless a tap needs the facts of each publish.
#pragma once

#include "daemon/pipeline/repeated_stamp.h"
#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/publish/publish_writer.h"
#include "proto/whole_publish.h"

namespace bellhop {

class WholePublishes : SessionPart {
 public:
  WholePublishes(const SessionPart& session, BrokerWriter& to_broker, BrokerExchanges& exchanges,
                 PublishWriter& writer)
      : SessionPart(session), to_broker_(to_broker), exchanges_(exchanges), writer_(writer) {}

  // Sends the publishes at the front of what the client sent, as far as it can. Returns how many bytes they
  // have; what follows goes frame by frame.
  size_t take(Bytes unread);

 private:
  // All three: false, and nothing is written, if the publish has to go frame by frame.
  bool send(Channel& channel, const proto::WholePublish& whole);
  bool look_up(LastPublish& last, Bytes method) const;
  bool stamp(const Channel& channel, const proto::WholePublish& whole, PublishRecord& record);

  BrokerWriter& to_broker_;
  BrokerExchanges& exchanges_;
  PublishWriter& writer_;
  RepeatedStamp repeated_;
};

}  // namespace bellhop

// DiscardedDeliveries: reports the no_ack deliveries that arrive after the client was told its connection's
// end. A broker that an alarm has blocked reads neither a cancel nor a close, and continues to deliver. It
// has forgotten those messages, and it would not read a park either. One thread (the session's).
#pragma once

#include <map>
#include <string>
#include <utility>

#include "daemon/proxy/session_part.h"

namespace bellhop {

class DiscardedDeliveries : SessionPart {
 public:
  explicit DiscardedDeliveries(const SessionPart& session) : SessionPart(session) {}

  // Before the channels are dropped.
  void remember_consumers();
  // A frame of the broker for a channel of the client's, which is not handled any more.
  void on_frame(const proto::Frame& frame);

 private:
  std::map<std::pair<uint16_t, std::string>, std::string> queues_;  // of no_ack consumers, by channel and tag
  bool has_remembered_ = false;
};

}  // namespace bellhop

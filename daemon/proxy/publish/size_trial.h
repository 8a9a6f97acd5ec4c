// SizeTrial: asks whether the broker takes a body of some size, since its 406 would drop the publishes behind
// that body too. RabbitMQ checks a publish's size before all else and names its limit, so an invalid publish
// does it without any permission. The answer goes to broker/size_limit.h.
//
// It asks on the second connection: the client's may be unread, and a user's channel limit would close it.
// A session that gets no answer sends its bodies as a direct connection would. One thread (the session's).
#pragma once

#include <optional>

#include "daemon/broker/private_channel.h"
#include "daemon/proxy/session_part.h"

namespace bellhop {

class SizeTrial : SessionPart {
 public:
  // `private_channel` may be null.
  SizeTrial(const SessionPart& session, PrivateChannel* private_channel)
      : SessionPart(session), private_channel_(private_channel) {}

  bool is_needed(uint64_t body_bytes) const;
  // Asks if that is needed. Returns whether the body has to wait for the answer.
  bool holds(uint64_t body_bytes);

 private:
  void ask(uint64_t bytes);

  PrivateChannel* const private_channel_;
  std::optional<uint64_t> asked_at_ms_;
  bool is_blocked_ = false, is_unanswered_ = false;
};

}  // namespace bellhop

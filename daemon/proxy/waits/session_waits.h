// SessionWaits: picks one reason for the session's publishes and one for its deliveries, after each turn.
//
// 1. A broker alarm and the memory budget have priority.
// 2. Otherwise the oldest message decides. Bytes in a full socket are older than anything in a queue.
// 3. While the broker is not read, it may have answered already. So a wait for its answer counts as the
//    reason for which it is not read. Beside a spool, the standby knows better what a confirm waits for.
// 4. A session without a waiting message has no reason.
//
// The meter counts each reason's time under its cause. This class uses the turn's time, and takes no lock.
// One thread (the session's).
#pragma once

#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/context/wait_reason.h"
#include "daemon/proxy/copies/renewals.h"

namespace bellhop {

// What the session knows of its two legs.
struct LegWaits {
  WaitReason client = WaitReason::none, broker = WaitReason::none;  // why that leg does not get on
  bool is_client_full = false, is_broker_full = false;              // its socket or window takes no more
  WaitReason standby = WaitReason::none;
};

class SessionWaits : SessionPart {
 public:
  SessionWaits(const SessionPart& session, const Renewals& renewals)
      : SessionPart(session), renewals_(renewals) {}
  ~SessionWaits();
  SessionWaits(const SessionWaits&) = delete;
  SessionWaits& operator=(const SessionWaits&) = delete;

  // `half_out` is what the message that the client has half of waits for, if there is one.
  void update(const LegWaits& legs, WaitReason half_out);

  WaitReason reason(WaitDirection direction) const {
    return direction == WaitDirection::publish ? publish_ : delivery_;
  }

 private:
  // Of all channels.
  struct Oldest {
    CurrentWait publish, delivery;
  };

  void change(WaitReason& current, WaitDirection direction, WaitReason reason);
  Oldest find_oldest(WaitReason half_out);
  CurrentWait publish_wait_of(Channel& channel, WaitReason half_out);
  WaitReason republish_reason() const;
  WaitReason publish_reason(const LegWaits& legs, const Oldest& oldest) const;
  WaitReason delivery_reason(const LegWaits& legs, const Oldest& oldest, WaitReason half_out) const;

  const Renewals& renewals_;
  WaitReason publish_ = WaitReason::none, delivery_ = WaitReason::none;
};

}  // namespace bellhop

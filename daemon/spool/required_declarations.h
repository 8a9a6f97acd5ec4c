// RequiredDeclarations: the forwarder's side of BrokerMemory::require(), for one connection. Its thread.
#pragma once

#include <utility>

#include "daemon/spool/broker_memory.h"
#include "daemon/spool/disk_lane.h"
#include "daemon/spool/redeclare.h"

namespace bellhop {

class RequiredDeclarations {
 public:
  static constexpr uint16_t channel = 4;

  // All outlive it.
  RequiredDeclarations(BrokerMemory& memory, const DiskLane& lane, Outbox& out)
      : memory_(memory), lane_(lane), channel_(channel, out) {}
  ~RequiredDeclarations() {
    if (!lane_.is_in_use()) memory_.release(lane_.vhost, version_);
  }
  RequiredDeclarations(const RequiredDeclarations&) = delete;
  RequiredDeclarations& operator=(const RequiredDeclarations&) = delete;

  // Ask after a message is read and before it is sent. False: the broker has yet to answer some.
  bool are_declared() {
    if (!channel_.is_idle()) return false;
    const uint64_t version = memory_.required_version(lane_.vhost);
    if (std::exchange(version_, version) != version)
      redeclare(channel_, memory_.required(lane_.vhost), lane_.vhost);
    return channel_.is_idle();
  }
  // False: the broker broke the protocol.
  bool on_frame(const proto::Frame& frame) { return channel_.on_frame(frame); }

 private:
  BrokerMemory& memory_;
  const DiskLane& lane_;
  PrivateChannel channel_;
  uint64_t version_ = 0;
};

}  // namespace bellhop

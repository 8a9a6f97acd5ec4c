// LoneSends: which spooled messages are sent while no other is under way. The broker refuses a message by
// closing the channel, and the good messages that it has not confirmed by then would be sent twice.
//
// A message goes alone if
// 1. the broker has not yet taken one of its kind (broker/publish_kind.h) on this connection,
// 2. its body exceeds 64 KiB, and is larger than any that the broker has taken, or
// 3. the broker's last answer for its address was a missing permission.
//
// Only the forwarder's thread uses it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>

#include "daemon/broker/private_channel.h"
#include "proto/reply_codes.h"

namespace bellhop {

class LoneSends {
 public:
  struct Message {
    std::string kind, address;
    uint64_t body_bytes = 0;
  };

  bool must_go_alone(const Message& message) const {
    return !taken_kinds_.contains(message.kind) || message.body_bytes > taken_body_bytes_ ||
           refused_addresses_.contains(message.address);
  }

  void note_outcome(const Message& message, const PrivateChannel::Outcome& outcome) {
    if (outcome.kind != PrivateChannel::Outcome::Kind::refused) {
      if (!message.kind.empty()) remember(taken_kinds_, message.kind);
      taken_body_bytes_ = std::max(taken_body_bytes_, message.body_bytes);
      refused_addresses_.erase(message.address);
    } else if (outcome.code == proto::reply::access_refused) {
      remember(refused_addresses_, message.address);
    }
  }

 private:
  static void remember(std::set<std::string>& all, const std::string& one) {
    constexpr size_t count_max = 10'000;
    if (all.size() == count_max) all.erase(all.begin());
    all.insert(one);
  }

  std::set<std::string> taken_kinds_, refused_addresses_;
  uint64_t taken_body_bytes_ = uint64_t{64} << 10;
};

}  // namespace bellhop

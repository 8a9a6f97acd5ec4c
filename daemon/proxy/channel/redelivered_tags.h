// RedeliveredTags: a few of a channel's unsettled redeliveries, by which bellhop finds a loop on any queue.
// First deliveries and acks do not touch it.
//
// A *round* is the requeue of a redelivery that has arrived since its queue's previous round. So a worker
// that requeues a thousand messages at once makes one round. QueueLoops applies the same rule to the rounds
// of different channels. One thread (the session's).
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

#include "daemon/broker/tag_window.h"

namespace bellhop {

class RedeliveredTags {
 public:
  struct Redelivery {
    uint64_t tag = 0;
    std::string queue;
    std::chrono::steady_clock::time_point arrived_at;
  };

  // A redelivery begins that needs an ack.
  void add(const TagWindow& tags, uint64_t tag, const std::string& queue);
  // The client requeues these tags, and `tags` does not know it yet. Returns a redelivery of each queue for
  // which that is a round.
  std::vector<Redelivery> take_rounds(const TagWindow& tags, uint64_t tag, bool multiple);

 private:
  static constexpr size_t count_max = 8;
  std::vector<Redelivery> watched_;
};

}  // namespace bellhop

// UnpackQueue: lends memory to the fetches of compressed or encrypted payloads, in the order of the
// deliveries. With it a payload is unpacked once, while the one before it goes to the client. Without it the
// store unpacks it twice, to verify and to send it (claims/unpacking_fetch.h).
//
// Once a fetch has its object:
// 1. It lets the session's earlier fetches go first.
// 2. It gets a block of the arena, if one fits.
// 3. Else it waits, as long as the session has blocks that will come back. Then it goes on without.
//
// Nothing waits at the front of its queue, or behind a held delivery. So no delivery whose turn has come
// waits for another channel or session, and damage behind a held delivery is found at once.
//
// One thread (the session's).
#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <vector>

#include "daemon/base/arena.h"
#include "daemon/proxy/channel/channels.h"

namespace bellhop {

class UnpackQueue {
 public:
  UnpackQueue(Channels& channels, Arena& arena) : channels_(channels), arena_(arena) {}

  // When its fetch begins, before a store is asked. Ignores a payload that would not gain by it.
  void add(const std::shared_ptr<Delivery>& delivery);
  // Once a turn, after deliveries were handed over.
  void pump() {
    if (!fetches_.empty()) serve();
  }

 private:
  struct Fetch {
    std::weak_ptr<Delivery> delivery;
    std::weak_ptr<FetchWatch> watch;  // of this attempt
  };

  void serve();
  // False: it goes on waiting.
  bool resume(Channel& channel, const Delivery& delivery, bool is_next);

  Channels& channels_;
  Arena& arena_;
  std::list<Fetch> fetches_;
  std::vector<std::weak_ptr<uint8_t>> lent_;
};

}  // namespace bellhop

// UnreadBursts: publishes without confirms that an upload's end has released together, until the broker
// begins to read them. A broker that is just closing the connection discards a whole burst, although on a
// direct connection it would have arrived long before.
//
// A channel.flow goes ahead of each burst, and nothing waits for its answer. RabbitMQ answers all that it has
// read before it closes with 320, so a burst whose flow is unanswered then can be sent again without a
// repeat.
//
// There is no copy, so that a discarded burst is lost, if the burst has fewer than three publishes or has
// waited less than 50 ms, if the sidecar has a spool, or if other bursts' copies already take 4 MiB. Nor is
// there one if the channel is closing or has an unsettled delivery, or if the client is not reading its
// socket. The copies end when bellhop sends its own close, which for a client that has gone is at once.
//
// One thread (the session's).
#pragma once

#include <list>
#include <utility>
#include <vector>

#include "daemon/base/quota.h"
#include "daemon/proxy/channel/publish_queue.h"

namespace bellhop {

class UnreadBursts {
 public:
  bool empty() const { return bursts_.empty(); }
  void begin() { bursts_.emplace_back(); }
  // To the latest burst, if the process has room. Back-pressure could stop a client that writes before it
  // reads, since the answer may stand behind its deliveries. `number` counts the channel's publishes from 1.
  void add(Bytes frames, uint32_t began_ms, uint64_t number) {
    static Quota memory{uint64_t{4} << 20};
    if (QuotaShare room{memory, frames.size() + sizeof(Kept)})
      bursts_.back().push_back({Buffer(frames.begin(), frames.end()), began_ms, number, std::move(room)});
  }
  void on_answer() {
    if (!empty()) bursts_.pop_front();
  }
  void clear() { bursts_.clear(); }
  void for_each_number(const auto& visit) const {
    for (const std::vector<Kept>& burst : bursts_) {
      for (const Kept& each : burst) visit(each.number);
    }
  }
  // They were counted when they left, so they come back without a route.
  void put_back(PublishQueue& queue) {
    for (; !empty(); bursts_.pop_back()) {
      for (std::vector<Kept>& burst = bursts_.back(); !burst.empty(); burst.pop_back()) {
        PublishQueue::Entry entry;
        entry.kind = PublishQueue::Entry::Kind::publish;
        entry.frames = std::move(burst.back().frames);
        entry.record.mark.began_ms = burst.back().began_ms;
        queue.push_front(std::move(entry));
      }
    }
  }

 private:
  struct Kept {
    Buffer frames;
    uint32_t began_ms = 0;
    uint64_t number = 0;
    QuotaShare room;
  };

  std::list<std::vector<Kept>> bursts_;
};

}  // namespace bellhop

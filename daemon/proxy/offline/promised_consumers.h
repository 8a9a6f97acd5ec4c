// PromisedConsumers: a channel's consumers that the standby has granted while the broker is away, and starts
// at the next broker. A library that reconnects takes the open connection for the end of the outage: some
// never repeat a consume that fails (NestJS exits), and others give up on one that stays unanswered.
#pragma once

#include <list>
#include <span>
#include <string>

#include "daemon/proxy/context/session_memory.h"
#include "proto/frame.h"

namespace bellhop {

class PromisedConsumers {
 public:
  // Answers a basic.consume. `qos`: the channel's basic.qos frames, which may be empty. False: only a broker
  // can grant an exclusive consumer, or knows which queue an empty name means.
  bool promise(const proto::Frame& consume, std::span<const Buffer> qos, SessionMemory& memory,
               Buffer& to_relay);
  // Answers a basic.cancel. False: it names no promised consumer.
  bool cancel(const proto::Frame& cancel, Buffer& to_relay);
  bool empty() const { return consumers_.empty(); }
  // Starts them all. Returns how many basic.qos-ok the broker will send.
  size_t start(Buffer& to_broker);

 private:
  struct Consumer {
    std::string tag;
    Buffer frames;  // basic.qos, `qos_count` times, then basic.consume
    size_t qos_count = 0;
    MemoryLease memory;
  };
  std::list<Consumer> consumers_;
};

}  // namespace bellhop

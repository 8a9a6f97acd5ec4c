// SettledBurst: a channel's latest run of settlements. RabbitMQ's channel keeps those beyond 32 back until
// its quorum queue has applied the first ones, and a close drops them. A dropped ack delivers an input again
// beside its hop or copy. Nothing confirms a settlement, so the close waits a moment. One thread (the
// session's).
#pragma once

#include <cstdint>

namespace bellhop {

class SettledBurst {
 public:
  static constexpr uint32_t wait_ms = 250;

  void add(uint32_t now_ms) {
    count_ = now_ms - last_ms_ < wait_ms ? count_ + 1 : 1;
    last_ms_ = now_ms;
  }
  // 0: the channel may close.
  uint32_t left_ms(uint32_t now_ms) const {
    return count_ > unbuffered_max && now_ms - last_ms_ < wait_ms ? wait_ms - (now_ms - last_ms_) : 0;
  }

 private:
  static constexpr uint32_t unbuffered_max = 32;  // the default of quorum_commands_soft_limit

  uint32_t count_ = 0, last_ms_ = 0;
};

}  // namespace bellhop

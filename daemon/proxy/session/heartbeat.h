// Heartbeat: one leg's heartbeats (specification section 4.2.7): says them when nothing else is said, and
// tells when the peer has been silent for too long. A leg's silence is measured only while it is read;
// any bytes count as life.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>

#include "daemon/wire/link.h"
#include "proto/frame.h"

namespace bellhop {

class Heartbeat {
 public:
  // RabbitMQ looks once an interval, and so cuts a client after two to three (rabbit_heartbeat.erl).
  static constexpr uint64_t client_silent_intervals = 3;

  explicit Heartbeat(uint64_t silent_intervals_max = 2) : silent_intervals_max_(silent_intervals_max) {}

  // interval_s 0: there are none.
  void start(uint16_t interval_s, uint64_t now_ms) {
    start(uint64_t{interval_s} * 1000, uint64_t{interval_s} * 1000, proto::heartbeat_frame, now_ms);
  }
  // AMQP 1.0 has an interval for each direction, and another `frame`, which must be static.
  void start(uint64_t own_interval_ms, uint64_t peer_interval_ms, Bytes frame, uint64_t now_ms) {
    own_interval_ms_ = own_interval_ms;
    peer_interval_ms_ = peer_interval_ms;
    frame_ = frame;
    heard_ms_ = now_ms;
  }
  // Reading was resumed: the peer's silence counts from here. While it was not read it could not be heard.
  void resumed(uint64_t now_ms) { heard_ms_ = now_ms; }

  // Says one if it is due. `may_say`: nothing waits for the leg, and no content is half out. False: the peer
  // is gone.
  bool beat(Link& link, bool may_say, uint64_t now_ms) const {
    if (own_interval_ms_ != 0 && may_say && now_ms - link.last_written_ms() >= own_interval_ms_ / 2)
      link.outbox().append(frame_);
    return peer_interval_ms_ == 0 || link.is_paused() ||
           now_ms - std::max(link.last_read_ms(), heard_ms_) <= silent_intervals_max_ * peer_interval_ms_;
  }
  // Why the peer counts as gone.
  std::string missed() const {
    return "missed heartbeats, timeout: " + std::to_string(peer_interval_ms_ / 1000) + "s";
  }
  // beat() is to come no later than this.
  uint64_t next_ms() const { return std::min(quarter_of(own_interval_ms_), quarter_of(peer_interval_ms_)); }

 private:
  static uint64_t quarter_of(uint64_t interval_ms) { return interval_ms == 0 ? UINT64_MAX : interval_ms / 4; }

  uint64_t silent_intervals_max_;
  uint64_t own_interval_ms_ = 0, peer_interval_ms_ = 0;
  Bytes frame_;
  uint64_t heard_ms_ = 0;
};

}  // namespace bellhop

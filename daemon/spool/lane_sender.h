// LaneSender: sends one lane's messages over one connection, in their order,
// and removes from the disk what the broker has confirmed. With the connection
// it ends; the next one begins at the oldest that is left.
//
//     disk ─► next_ ─► exchange there? ─► window of 256 ─► ack ─► removed
//               ▲        │ no: the lane waits               └─► nack, returned,
//               refused ─► held_ │        ▼ │ tried again │     after 5 minutes
//               set aside  ◄── after 5 minutes, or for good ───────────┤ each 5
//               s
//               └────────────────────────────────────────────────────────────────────────────┘
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "config/config.h"
#include "daemon/broker/private_channel.h"
#include "daemon/spool/disk_spool.h"
#include "daemon/spool/exchange_checks.h"
#include "daemon/spool/required_declarations.h"
#include "daemon/wire/outbox.h"
#include "proto/frame.h"
#include "proto/result.h"

namespace bellhop {

class LaneSender {
 public:
  static constexpr uint64_t tried_for_ms = 5 * 60 * 1000;

  // All outlive it. Times are a steady clock's.
  LaneSender(DiskSpool& spool, DiskLane& lane, const config::Spool& config, Outbox& out,
             size_t frame_bytes_max);

  // More may wait than was there before.
  void look_again() { has_more_ = true; }
  // Writes into the outbox what may go now. Gives the time in ms after which it
  // has to be asked again, also when nothing comes from the broker. Error: the
  // disk cannot be read.
  Result<uint64_t> pump(uint64_t now_ms);
  // Precondition: the frame is none of channel 0. False: the broker broke the
  // protocol.
  bool on_frame(const proto::Frame& frame, uint64_t now_ms);
  // After frames were handed over.
  void remove_confirmed();
  // Nothing is under way, and nothing waits.
  bool is_done() const { return !has_more_ && next_.empty() && held_.empty() && in_flight_ == 0; }

 private:
  struct Held {
    uint64_t since_ms = 0, again_ms = 0;
    bool is_in_flight = false;
  };
  enum class Step { sent, set_aside, waits };

  bool has_room() const;
  Result<void> send_held(uint64_t now_ms);
  Result<void> fill_next();
  Step send(const WaitingPublish& waiting, uint64_t now_ms);
  void settled(uint64_t id, const std::string& exchange, const PrivateChannel::Outcome& outcome);
  uint64_t until_something_is_due(uint64_t now_ms) const;
  bool is_too_fast(uint64_t now_ms);

  DiskSpool& spool_;
  DiskLane& lane_;
  const config::Spool& config_;
  Outbox& out_;
  const size_t frame_bytes_max_;
  PrivateChannel publishes_;
  ExchangeChecks checks_;
  RequiredDeclarations required_{spool_.broker_memory(), lane_, out_};
  std::deque<WaitingPublish> next_;  // read from the disk
  uint64_t read_to_id_ = 0;
  bool has_more_ = true;
  bool begins_again_ = false;  // from the oldest, once nothing is under way
  size_t in_flight_ = 0;
  uint64_t in_flight_bytes_ = 0;
  std::map<uint64_t, Held> held_;          // by id: what the broker refused, to be tried again
  std::vector<uint64_t> confirmed_;        // to be removed from the disk
  uint64_t now_ms_ = 0;                    // of the last call
  uint64_t pace_from_ms_ = 0, paced_ = 0;  // for drain_rate: so many since then
};

}  // namespace bellhop

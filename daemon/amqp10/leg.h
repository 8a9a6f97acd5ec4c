// Leg: writes AMQP 1.0 frames for one socket. It joins outcomes into ranges, and cuts messages into transfers
// that fit the peer's frame size and window. One thread (the session's).
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "daemon/amqp10/credit.h"
#include "daemon/amqp10/window.h"
#include "daemon/wire/outbox.h"
#include "proto/amqp10/sections.h"

namespace bellhop::amqp10 {

// A message whose transfers are being written. Its body comes piece by piece.
class Outgoing {
 public:
  Outgoing() = default;
  Outgoing(const Outgoing&) = delete;
  Outgoing& operator=(const Outgoing&) = delete;

  // To be filled in before begin().
  v1::Sections& sections() { return sections_; }
  // Instead: the body is the whole message.
  void set_raw(uint64_t message_bytes);
  void begin(uint32_t handle, bool is_settled);
  void end();
  bool is_active() const { return joiner_.has_value(); }
  bool is_written() const { return id_ && left_bytes_ == 0; }
  // From its first frame on.
  std::optional<uint64_t> id() const { return id_; }

 private:
  friend class Leg;
  v1::Sections sections_;
  std::optional<v1::MessageJoiner> joiner_;
  Bytes rest_;  // of the sections, which the last frame had no room for
  uint64_t left_bytes_ = 0;
  std::optional<uint64_t> id_;
  uint32_t handle_ = 0;
  bool is_settled_ = false;
};

LinkFlow link_flow_of(const Composite& flow);
void set_link_flow(Composite& flow, uint32_t handle, const LinkFlow& fields);

class Leg {
 public:
  // The socket's outbox outlives the leg.
  Leg(Outbox& outbox, uint32_t frame_bytes_max) : outbox_(outbox), frame_bytes_max_(frame_bytes_max) {}

  void put(uint16_t channel, const Composite& performative);
  // A whole frame.
  void put_raw(Bytes frame);
  // A begin or a flow, with the window's numbers.
  void put_with(uint16_t channel, Composite performative, const Window& window);
  // A disposition that settles. `state` is encoded, and may be empty.
  void settle(uint16_t channel, bool role, uint32_t delivery_id, Bytes state);
  // Writes what it can of `body` and the sections around it, and takes that off `body`. With an `owner` large
  // parts are not copied. False: the window is closed, so call it again, even if `body` is empty.
  bool transfer(uint16_t channel, Window& window, Outgoing& message, Bytes& body,
                const std::shared_ptr<const void>& owner = nullptr);

  // Before the socket is flushed.
  void end_range();
  bool is_backed_up() const { return outbox_.pending() >= pending_bytes_high; }
  size_t pending() const { return outbox_.pending(); }
  // The transfers that a message takes, at most.
  uint64_t frames_for(uint64_t message_bytes) const {
    return message_bytes / (frame_bytes_max_ - transfer_bytes_max) + 1;
  }
  // Nothing more is written: the peer has had its close, or is gone.
  void mute();
  bool is_muted() const { return is_muted_; }

 private:
  static constexpr size_t pending_bytes_high = 256 * 1024;
  static constexpr uint32_t transfer_bytes_max = 64;  // without its payload
  struct Range {
    uint16_t channel = 0;
    bool role = false;
    uint32_t first = 0, last = 0;
  };
  struct Part {
    Bytes bytes;
    bool is_body = false;
  };
  size_t gather(Outgoing& message, Bytes& body, size_t room_bytes);

  Outbox& outbox_;
  const uint32_t frame_bytes_max_;
  bool is_muted_ = false;
  std::optional<Range> range_;
  Buffer range_state_;
  std::vector<Part> parts_;  // of the next transfer
};

}  // namespace bellhop::amqp10

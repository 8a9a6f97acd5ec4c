// AMQP 1.0 frames (specification sections 2.3 and 5.3.1). The size counts the whole frame, and the body
// begins at 4 * offset. A frame without a body is a heartbeat.
//
//   0      4        5      6         8
//   +------+--------+------+---------+-----------+--------------+---------+
//   | size | offset | type | channel | (ignored) | performative | payload |
//   +------+--------+------+---------+-----------+--------------+---------+
#pragma once

#include "proto/amqp10/composite.h"
#include "proto/frame.h"

namespace bellhop::proto::amqp10 {

inline constexpr uint8_t amqp_header[8] = {'A', 'M', 'Q', 'P', 0, 1, 0, 0};
inline constexpr uint8_t sasl_header[8] = {'A', 'M', 'Q', 'P', 3, 1, 0, 0};
inline constexpr uint8_t empty_frame[8] = {0, 0, 0, 8, 2, 0, 0, 0};
inline constexpr size_t frame_head_bytes = 8;
inline constexpr uint32_t frame_min_bytes = 512;  // every peer takes at least this

// Borrows from the bytes it was split from.
struct Frame {
  bool is_sasl = false;
  uint16_t channel = 0;
  Bytes body;
  Bytes raw;
};

struct SplitResult {
  Split status = Split::need_more;
  Frame frame;               // status frame
  size_t need_bytes = 0;     // status need_more: the whole frame's size if known, else frame_head_bytes
  const char* problem = "";  // status error: what is wrong, for amqp:connection:framing-error
};

// Takes the first frame off `in`. Errors: a size below 8 or above frame_bytes_max, an offset outside the
// frame, a type that is neither AMQP nor SASL.
SplitResult split_frame(Bytes in, size_t frame_bytes_max);

// Reads a frame's body as take_composite does, and returns the payload. Further errors: a composite that does
// not belong in this type of frame, and a payload behind anything but a transfer.
Result<Bytes> decode_performative(const Frame& frame, Composite& performative);

// Appends a frame without a payload, of the SASL type if the performative is.
void put_frame(Buffer& out, uint16_t channel, const Composite& performative);

// A transfer's frame up to its payload, encoded as put_frame encodes a performative. Every message has one,
// so it is made without a Composite.
class TransferHead {
 public:
  // Only a message's first transfer has a `delivery_id`, which is also its tag.
  TransferHead(uint16_t channel, uint32_t handle, std::optional<uint32_t> delivery_id, bool is_settled);

  // Known before finish(), so that a sender can find the room for the payload.
  size_t size_bytes() const { return size_bytes_; }
  // The result borrows from this object.
  Bytes finish(size_t payload_bytes, bool has_more);

 private:
  std::array<uint8_t, 40> bytes_{};
  size_t size_bytes_;
};

}  // namespace bellhop::proto::amqp10

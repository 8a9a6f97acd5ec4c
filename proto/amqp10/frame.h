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

// Appends a frame, of the SASL type if the performative is. Its size includes `payload_bytes`, which the
// caller sends next.
void put_frame(Buffer& out, uint16_t channel, const Composite& performative, size_t payload_bytes = 0);
// What put_frame appends. It does not depend on whether a boolean is true or false, so a sender can find the
// room for a payload before it knows a transfer's `more`.
size_t frame_bytes(const Composite& performative);

}  // namespace bellhop::proto::amqp10

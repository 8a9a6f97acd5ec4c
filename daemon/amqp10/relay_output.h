// RelayOutput: an outbox that no socket empties. The relay writes its 0-9-1 frames into it, and they are read
// here: methods and headers whole, bodies in the pieces that they were written in. One thread (the
// session's).
#pragma once

#include <algorithm>
#include <optional>

#include "daemon/wire/outbox.h"
#include "proto/frame.h"

namespace bellhop::amqp10 {

class RelayOutput {
 public:
  // Good until anything is written or taken.
  struct Part {
    uint8_t type = 0;
    uint16_t channel = 0;
    Bytes bytes;  // a frame's payload; of a body frame, what is next of it, which may be nothing
  };

  Outbox& outbox() { return outbox_; }
  bool empty() const { return outbox_.empty(); }
  size_t pending() const { return outbox_.pending(); }
  // The bytes that were read so far, and those that were written.
  uint64_t read_bytes() const { return read_bytes_; }
  uint64_t written_bytes() const { return read_bytes_ + pending(); }

  // The same part again until pop(). Nothing: more has to be written first.
  [[gnu::flatten]] std::optional<Part> peek() {
    if (outbox_.empty()) return std::nullopt;
    if (!body_channel_) {
      const Bytes front = outbox_.front();
      if (front.size() < proto::frame_head_bytes) return std::nullopt;
      const uint16_t channel = load_u16(front.data() + 1);
      left_bytes_ = load_u32(front.data() + 3);
      if (front[0] != proto::frame_body) {
        if (front.size() < left_bytes_ + proto::frame_overhead_bytes) return std::nullopt;
        return Part{front[0], channel, front.subspan(proto::frame_head_bytes, left_bytes_)};
      }
      body_channel_ = channel;
      drop(proto::frame_head_bytes);
      if (outbox_.empty()) return std::nullopt;
    }
    const Bytes front = outbox_.front();
    return Part{proto::frame_body, *body_channel_, front.first(std::min(front.size(), left_bytes_))};
  }
  // Who keeps the bytes of that part alive, if anybody does.
  std::shared_ptr<const void> owner() const { return outbox_.front_owner(); }
  // Takes the first bytes of a body's part. What is left of it comes again, even if that is nothing.
  void take(size_t count) {
    left_bytes_ -= count;
    if (count != 0) drop(count);
  }
  void pop(const Part& part) {
    if (part.type != proto::frame_body) return drop(part.bytes.size() + proto::frame_overhead_bytes);
    take(part.bytes.size());
    if (left_bytes_ != 0 || outbox_.empty()) return;
    drop(1);
    body_channel_.reset();
  }
  void clear() {
    read_bytes_ += pending();
    outbox_.clear();
    body_channel_.reset();
  }

 private:
  [[gnu::flatten]] void drop(size_t count) {
    outbox_.front();  // it takes in what was appended meanwhile
    outbox_.drop_front(count);
    read_bytes_ += count;
  }

  Outbox outbox_;
  uint64_t read_bytes_ = 0;
  std::optional<uint16_t> body_channel_;  // within a body frame
  size_t left_bytes_ = 0;                 // of its payload
};

}  // namespace bellhop::amqp10

// UnsentFrames: the frames that have left an outbox, and that the kernel has not taken whole. When a socket
// is given up, they tell its owner what the peer will never get.
//
// A socket may take any part of a frame, so this class follows the frames' sizes through each short write. A
// flush that sends everything ends between two frames, and costs only a clear(). Of each frame it keeps just
// the *start*, which is enough to say what the frame was. One thread (the session's).
#pragma once

#include <cstdint>
#include <vector>

#include "proto/bytes.h"

namespace bellhop {

class UnsentFrames {
 public:
  static constexpr size_t head_bytes = 7;  // they give a frame's size in both AMQPs
  static constexpr size_t start_bytes_max = 1024;
  // The size of the whole frame that begins with these head_bytes.
  using FrameBytes = size_t (*)(const uint8_t* head);

  explicit UnsentFrames(FrameBytes frame_bytes) : frame_bytes_(frame_bytes) {}

  // These three take the outbox's bytes in their order. The kernel has those of add_sent().
  void add_sent(Bytes bytes);
  void add(Bytes bytes) { follow(bytes.size(), bytes.data()); }
  // For a part of a body that must not be read. The start of its frame ends there.
  void add_unreadable(size_t count) { follow(count, nullptr); }

  // The kernel has all that was added, except for the last `unsent_bytes`.
  void forget_sent(size_t unsent_bytes);
  // The kernel has all that was ever in the outbox.
  void clear() { frames_.clear(); }
  // Returns the starts in their order, and forgets them. Each has at least head_bytes.
  std::vector<Buffer> take();

 private:
  static constexpr uint64_t unknown_end = UINT64_MAX;
  struct Begun {
    uint64_t begin = 0, end = unknown_end;  // like position_
    Buffer start = {};
  };

  bool is_inside_frame() const { return !frames_.empty() && frames_.back().end > position_; }
  void follow(size_t count, const uint8_t* bytes);
  size_t follow_frame(size_t count, const uint8_t* bytes);

  const FrameBytes frame_bytes_;
  std::vector<Begun> frames_;
  uint64_t position_ = 0;  // the bytes that were added
};

}  // namespace bellhop

#include "daemon/wire/unsent_frames.h"

#include <algorithm>
#include <utility>

namespace bellhop {

void UnsentFrames::add_sent(Bytes bytes) {
  while (!bytes.empty()) {
    const size_t size = is_inside_frame() || bytes.size() < head_bytes ? 0 : frame_bytes_(bytes.data());
    const bool is_whole = size > head_bytes && size <= bytes.size();
    if (is_whole) position_ += size;
    bytes = bytes.subspan(is_whole ? size : follow_frame(bytes.size(), bytes.data()));
  }
}

void UnsentFrames::follow(size_t count, const uint8_t* bytes) {
  for (size_t done = 0; done < count;)
    done += follow_frame(count - done, bytes != nullptr ? bytes + done : nullptr);
}

// Takes bytes up to the end of the current frame, or of its head, and returns their number.
size_t UnsentFrames::follow_frame(size_t count, const uint8_t* bytes) {
  if (!is_inside_frame()) frames_.push_back({position_});
  Begun& frame = frames_.back();
  const uint64_t until = frame.end != unknown_end ? frame.end : frame.begin + head_bytes;
  const size_t part = std::min<uint64_t>(count, until - position_);
  if (bytes != nullptr && frame.begin + frame.start.size() == position_)
    put(frame.start, {bytes, std::min(part, start_bytes_max - frame.start.size())});
  position_ += part;
  if (frame.end == unknown_end && position_ == until) {
    const size_t size = frame.start.size() == head_bytes ? frame_bytes_(frame.start.data()) : 0;
    frame.end = frame.begin + std::max(size, head_bytes);
  }
  return part;
}

void UnsentFrames::forget_sent(size_t unsent_bytes) {
  const uint64_t sent_until = position_ - std::min<uint64_t>(unsent_bytes, position_);
  std::erase_if(frames_, [sent_until](const Begun& each) { return each.end <= sent_until; });
}

std::vector<Buffer> UnsentFrames::take() {
  std::vector<Buffer> starts;
  for (Begun& frame : std::exchange(frames_, {})) {
    if (frame.start.size() >= head_bytes) starts.push_back(std::move(frame.start));
  }
  return starts;
}

}  // namespace bellhop

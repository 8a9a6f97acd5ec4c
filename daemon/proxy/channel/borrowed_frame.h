// BorrowedFrame: a frame whose bytes are borrowed from a link's buffer while its batch is handled, and owned
// afterwards. One thread (the session's).
#pragma once

#include <utility>

#include "proto/bytes.h"
#include "proto/frame.h"

namespace bellhop {

class BorrowedFrame {
 public:
  void borrow(Bytes bytes) {
    view_ = bytes;
    // There may be thousands of channels: none keeps the memory of its largest header.
    if (copy_.capacity() > kept_bytes_max) Buffer().swap(copy_);
  }
  void detach() {
    if (is_owned()) return;
    copy_.assign(view_.begin(), view_.end());
    view_ = copy_;
  }
  void replace(Buffer frame) {
    copy_ = std::move(frame);
    view_ = copy_;
  }
  // Its bytes may end with the next borrow() or replace(), before the batch does.
  bool is_owned() const { return view_.data() == copy_.data(); }
  Bytes view() const { return view_; }
  Bytes payload() const { return proto::whole_frame(view_).payload; }

 private:
  static constexpr size_t kept_bytes_max = 4096;
  Bytes view_;
  Buffer copy_;
};

}  // namespace bellhop

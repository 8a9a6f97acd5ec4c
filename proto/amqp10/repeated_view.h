// RepeatedView: the view that to_view() made of one message, kept for messages that differ from it only in
// their body and their message id. They get a copy with their own sections, size, id and mark. The copy has
// the bytes that to_view() would write, so the relay cannot tell the two apart. One thread; hot path.
#pragma once

#include "proto/amqp10/view.h"

namespace bellhop::proto::amqp10 {

class RepeatedView {
 public:
  // As to_view(). The facts are good until the next call, and until `sections` changes.
  Result<ViewFacts> write(Buffer& out, uint16_t channel, const Sections& sections, uint64_t mark);
  // The views that were copied instead of converted.
  uint64_t copies() const { return copies_; }

 private:
  bool is_like_kept(const Sections& sections) const;
  void put_copy(Buffer& out, uint16_t channel, const Sections& sections, uint64_t mark) const;
  void keep(const Sections& sections);

  Sections sections_;
  Buffer frame_;            // their view; empty while none is kept
  ViewFacts facts_;         // borrow from sections_
  size_t original_at_ = 0;  // in frame_
  // A message id that may differ: its place in sections_, and where its text ends in frame_. An id that is
  // neither a short string nor a UUID has no bytes here, and so must be the same.
  size_t id_at_ = 0, id_bytes_ = 0, shown_id_end_ = 0;
  bool is_id_uuid_ = false;
  uint64_t conversions_ = 0, copies_ = 0;
};

}  // namespace bellhop::proto::amqp10

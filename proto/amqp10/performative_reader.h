// PerformativeReader: decodes the frames of one peer. Most of them are transfers that repeat the one before,
// but for the delivery's id and tag. Of these it decodes only those two fields. One thread; hot path.
#pragma once

#include "proto/amqp10/frame.h"

namespace bellhop::proto::amqp10 {

class PerformativeReader {
 public:
  // As decode_performative(), into performative().
  Result<Bytes> decode(const Frame& frame);
  // Good until the next decode(). The caller may change it, unless it is a transfer.
  Composite& performative() { return performative_; }
  // The transfers that repeated the one before.
  uint64_t repeats() const { return repeats_; }

 private:
  using Words = std::array<uint64_t, 6>;  // the start of a frame's body
  bool is_like_kept(const Frame& frame) const;
  void keep(Bytes body, size_t transfer_bytes);

  Composite performative_;
  Words kept_{}, compared_bits_{};
  size_t kept_bytes_ = 0;  // of the transfer that performative_ has; 0: it has none that can be repeated
  size_t id_at_ = 0;
  uint64_t repeats_ = 0;
};

}  // namespace bellhop::proto::amqp10

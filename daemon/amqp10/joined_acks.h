// JoinedAcks: writes the acks for the relay that one disposition's range stands for. Consecutive tags that
// begin at a channel's oldest become one frame with `multiple`, which then covers exactly these. Pure.
#pragma once

#include "proto/method.h"

namespace bellhop::amqp10 {

class JoinedAcks {
 public:
  // `may_join`: every lower tag of the channel is settled, and the relay would treat a `multiple` like the
  // single acks. It is asked only when a run begins.
  template <typename MayJoin>
  void put(Buffer& out, uint16_t channel, uint64_t tag, MayJoin may_join) {
    constexpr size_t tag_from_end = 8 + 1 + 1;  // the tag, `multiple` and the frame's end
    if (end_bytes_ != 0 && end_bytes_ == out.size() && channel == channel_ && tag == last_tag_ + 1) {
      store_u64(&out[end_bytes_ - tag_from_end], ++last_tag_);
      out[end_bytes_ - 2] = 1;
      return;
    }
    proto::put_ack(out, channel, tag, false);
    end_bytes_ = may_join() ? out.size() : 0;
    channel_ = channel;
    last_tag_ = tag;
  }
  // Call it whenever the buffer is emptied.
  void end_run() { end_bytes_ = 0; }

 private:
  size_t end_bytes_ = 0;  // of the buffer behind the run's frame; 0: there is no run
  uint16_t channel_ = 0;
  uint64_t last_tag_ = 0;
};

}  // namespace bellhop::amqp10

// RepeatedStamp: the method and header frames that the Stamper wrote for one publish, kept for publishes that
// repeat its channel, method and properties. They get a copy with their own body size, ids and time.
// One thread (the session's); hot path.
#pragma once

#include <optional>

#include "config/routing_table.h"
#include "proto/uuid.h"
#include "proto/whole_publish.h"

namespace bellhop {

class RepeatedStamp {
 public:
  // Appends both frames to `out`. False, with nothing appended: the publish is not like the one that is kept.
  // `generation`: of the configuration, not 0. Sets `start_key` if it is a start (Stamped::start_key).
  bool write(Buffer& out, const proto::WholePublish& publish, uint64_t generation,
             proto::UuidGenerator& uuids, uint64_t& start_key) const;
  size_t written_bytes() const { return frames_.size(); }
  // `frames`: what the Stamper wrote for `publish` by `plan`, with no claim, framing or missing exchange.
  // Keeps only one of many, so that publishes that all differ pay little. Preconditions: the publish has no
  // headers table, and the plan's stamp repeats.
  void offer(const proto::WholePublish& publish, uint64_t generation, const config::Plan& plan, Bytes frames);

 private:
  uint64_t generation_ = 0;
  Buffer method_, properties_;  // the client's
  Buffer frames_;
  size_t body_size_at_ = 0, run_id_at_ = 0, message_id_at_ = 0;  // in frames_; 0: bellhop makes no such id
  size_t sent_time_at_ = 0;                                      // of the value of bellhop-sent-at, likewise
  // For the key of an itinerary's start: its destination's hash, and the message id as sent, in frames_.
  std::optional<uint64_t> first_stop_;
  size_t sent_id_at_ = 0, sent_id_bytes_ = 0;
  uint32_t offers_ = 0;
};

}  // namespace bellhop

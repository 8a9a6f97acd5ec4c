// KnownFields is what a headers table says of its run, found in one pass. It points into the table. Pure.
#pragma once

#include "proto/slip_headers.h"

namespace bellhop {

struct KnownFields {
  explicit KnownFields(Bytes fields);

  // The message stands at a step of a declared route that has a run id.
  bool is_in_run() const { return !step.empty() && !slip.run_id.empty() && !itinerary; }
  // Headers may have been copied, so a claim's size counts only if the body can be that claim.
  uint64_t payload_bytes(uint64_t body_bytes) const;

  proto::SlipHeaders slip;
  std::string_view step, next_step, last_step;  // empty where the route has none
  std::optional<std::string_view> itinerary, plan, claim_key;
  int64_t claim_bytes = -1, sent_at_ms = 0;
  uint32_t attempt = 1, replays = 0;
  bool is_undoing = false, is_traced = false;
  bool is_route_trimmed = true;  // it has no blanks around its steps, and no empty ones
};

}  // namespace bellhop

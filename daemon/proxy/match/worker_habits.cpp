#include "daemon/proxy/match/worker_habits.h"

#include <algorithm>

namespace bellhop {

void WorkerHabits::OfChannel::note_hop_begun(uint64_t tag, uint64_t now_ms) {
  newest_hop_tag_ = std::max(newest_hop_tag_, tag);
  newest_hop_ms_ = now_ms;
  if (bare_ack_tag_ == tag) bare_ack_tag_ = 0;
}

void WorkerHabits::OfChannel::note_bare_ack(uint64_t tag) {
  if (bare_ack_tag_ == 0) bare_ack_tag_ = tag;
}

void WorkerHabits::note_hop_apart(std::string_view step, Apart how) {
  const uint64_t step_hash = hash(step);
  steps_hopping_apart_.add(step_hash);
  if (how == Apart::connection) steps_with_publishing_connections_.add(step_hash);
}

void WorkerHabits::note_match(OfChannel& channel, const Ids& input, const Ids& hop, bool is_by_slip) {
  if (hop.message_id.empty()) return;
  channel.keeps_message_ids_ = hop.message_id == input.message_id;
  if ((is_by_slip && !channel.keeps_message_ids_) || hop.place.run != input.place.run)
    ambiguous_places_.add(input.place.key());
}

}  // namespace bellhop

#include "daemon/proxy/channel/delivery_queue.h"

namespace bellhop {

namespace {

bool is_no_ack_delivery(const DeliveryQueue::Entry& entry) {
  return entry->kind == DeliveryKind::deliver && entry->no_ack;
}

}  // namespace

void DeliveryQueue::push(Entry delivery) {
  delivery->memory = MemoryLease(memory_, MemoryUse::delivery, delivery->held_bytes());
  if (delivery->kind == DeliveryKind::notice) notices_++;
  if (delivery->is_near_limit) near_limit_++;
  if (is_no_ack_delivery(delivery)) may_have_no_ack_ = true;
  entries_.push_back(std::move(delivery));
}

void DeliveryQueue::push_frames(uint16_t channel, uint64_t generation, DeliveryKind kind, Bytes frames,
                                const std::string& consumer_tag) {
  auto entry = std::make_shared<Delivery>();
  entry->channel = channel;
  entry->generation = generation;
  entry->kind = kind;
  entry->no_ack = true;
  entry->consumer_tag = consumer_tag;
  put(entry->frames, frames);
  push(std::move(entry));
}

void DeliveryQueue::pop_front() {
  uncount(*entries_.front());
  entries_.pop_front();
}

bool DeliveryQueue::move_no_ack_to_front() {
  const auto found = may_have_no_ack_ ? std::find_if(begin(), end(), is_no_ack_delivery) : end();
  may_have_no_ack_ = found != end();
  // One that is held for its store would block the withheld delivery in turn.
  if (found == end() || (*found)->open || (*found)->waits_for_store()) return false;
  entries_.splice(begin(), entries_, found);
  return true;
}

void DeliveryQueue::take_out(const Entry& delivery) {
  auto at = std::find(entries_.begin(), entries_.end(), delivery);
  if (at == entries_.end()) return;
  uncount(**at);
  entries_.erase(at);
}

void DeliveryQueue::clear() {
  for (const Entry& each : entries_) uncount(*each);
  entries_.clear();
}

void DeliveryQueue::uncount(Delivery& delivery) {
  delivery.memory.end();
  if (delivery.kind == DeliveryKind::notice) notices_--;
  if (delivery.is_near_limit) near_limit_--;
}

}  // namespace bellhop

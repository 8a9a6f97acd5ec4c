#include "daemon/proxy/channel/delivery_queue.h"

namespace bellhop {

namespace {

bool is_no_ack_delivery(const DeliveryQueue::Entry& entry) {
  return entry->is_of_no_ack_consumer();
}

bool is_no_ack_reply(const DeliveryQueue::Entry& entry) {
  return entry->source().may_be_reply && is_no_ack_delivery(entry);
}

// One whose store has yet to answer could block the deliveries that it has overtaken. But only the front is
// sure to get memory and a transfer's place.
bool may_overtake(const Delivery& delivery) {
  const bool awaits_answer =
      delivery.fetching() != nullptr && !delivery.fetching()->watch->waits_for_memory();
  return !delivery.is_arriving() && !delivery.waits_for_store() && !awaits_answer;
}

}  // namespace

void DeliveryQueue::push(Entry delivery) {
  delivery->enter_queue({}, memory_);
  if (delivery->kind() == DeliveryKind::notice) notices_++;
  if (delivery->source().is_near_limit) near_limit_++;
  if (is_no_ack_delivery(delivery)) may_have_no_ack_ = true;
  if (is_no_ack_reply(delivery)) may_have_reply_ = true;
  entries_.push_back(std::move(delivery));
}

void DeliveryQueue::push_frames(uint16_t channel, uint64_t generation, DeliveryKind kind, Bytes frames,
                                const std::string& consumer_tag) {
  Buffer copy(frames.begin(), frames.end());
  push(std::make_shared<Delivery>(
      DeliverySource{.channel = channel, .generation = generation, .consumer_tag = consumer_tag},
      Settlement{.kind = kind, .no_ack = true},
      kind == DeliveryKind::notice ? DeliveryContent(NoticeContent{std::move(copy)})
                                   : DeliveryContent(RelayedContent{std::move(copy)})));
}

void DeliveryQueue::pop_front() {
  uncount(*entries_.front());
  entries_.pop_front();
}

bool DeliveryQueue::move_no_ack_to_front(NoAck which) {
  bool& may_have = which == NoAck::any ? may_have_no_ack_ : may_have_reply_;
  const auto found =
      may_have ? std::find_if(begin(), end(), which == NoAck::any ? is_no_ack_delivery : is_no_ack_reply)
               : end();
  may_have = found != end();
  if (found == end() || !may_overtake(**found)) return false;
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
  delivery.leave_queue({});
  if (delivery.kind() == DeliveryKind::notice) notices_--;
  if (delivery.source().is_near_limit) near_limit_--;
}

}  // namespace bellhop

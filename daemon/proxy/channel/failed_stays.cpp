#include "daemon/proxy/channel/failed_stays.h"

#include "config/queue_names.h"
#include "daemon/pipeline/known_fields.h"
#include "daemon/proxy/channel/channel.h"
#include "daemon/proxy/context/store_order.h"

namespace bellhop {

namespace {

// As at the stay's beginning, every store hears of it, and one that lacks the object ignores it.
void end_stay(const FailedStay& stay, const Snapshot& snapshot) {
  for (const auto& store : stores_to_ask(snapshot, {})) store->note_failed(stay);
}

}  // namespace

void FailedStays::add(const Channel& channel, const Delivery& claim,
                      const std::shared_ptr<const Snapshot>& snapshot) {
  if (!config::is_queue_of_failures(claim.queue()) || claim.of_stream() != Delivery::OfStream::no) return;
  // A get that crosses a recover only looks like no_ack: the broker has its message back.
  if (claim.kind() == DeliveryKind::get_ok && channel.awaited.has_recover()) return;
  const ClaimContent& content = *claim.claim();
  FailedStay stay{FailedStay::Event::consumed, content.key, claim.queue(),
                  ParsedHeader(content.message.header).replays};
  if (claim.no_ack()) return end_stay(stay, *snapshot);
  if (by_tag_.size() < UINT16_MAX) by_tag_.insert_or_assign(claim.tag(), Entry{std::move(stay), snapshot});
}

void FailedStays::on_own_settle(const Channel& channel, uint64_t tag, bool requeues) {
  if (const auto found = by_tag_.find(tag); found != by_tag_.end()) settle_one(channel, found, requeues);
}

void FailedStays::on_replaced(uint64_t tag, const FailedStay& next) {
  const auto found = by_tag_.find(tag);
  if (found != by_tag_.end() && found->second.stay.queue == next.queue && found->second.stay.key == next.key)
    by_tag_.erase(found);
}

void FailedStays::settle_covered(const Channel& channel, const proto::Settle& settle) {
  const auto is_clients = [&channel](uint64_t tag) {
    return channel.tags.owner(tag) == TagWindow::Owner::client;
  };
  const bool covers_all = settle.multiple && settle.delivery_tag == 0;
  // An unknown tag closes the channel, and so requeues everything.
  if (!covers_all && !is_clients(settle.delivery_tag)) return;
  auto each = settle.multiple ? by_tag_.begin() : by_tag_.lower_bound(settle.delivery_tag);
  while (each != by_tag_.end() && (covers_all || each->first <= settle.delivery_tag))
    each = is_clients(each->first) ? settle_one(channel, each, settle.requeue) : std::next(each);
}

FailedStays::Entries::iterator FailedStays::settle_one(const Channel& channel, Entries::iterator entry,
                                                       bool requeues) {
  if (!requeues && !channel.tx.is_selected() && channel.revoked.queue_of(entry->first) == nullptr)
    end_stay(entry->second.stay, *entry->second.snapshot);
  return by_tag_.erase(entry);
}

}  // namespace bellhop

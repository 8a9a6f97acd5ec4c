#include "daemon/proxy/channel/pending_starts.h"

#include <algorithm>
#include <utility>

#include "daemon/base/epoch.h"
#include "daemon/pipeline/run_events.h"

namespace bellhop {

namespace {

// Its event is all that is kept of a start.
MessageFacts facts_of_start(const proto::RunEvent& start) {
  return {.size_bytes = start.size_bytes, .message_id = start.message_id, .run = start.run};
}

}  // namespace

std::shared_ptr<TrackedStart> tracked_start_of(const Snapshot& snapshot, std::string_view exchange,
                                               std::string_view routing_key, Bytes header_payload,
                                               uint64_t size_bytes) {
  auto event = run_start_of(*snapshot.routing, exchange, routing_key, header_payload);
  if (!event) return nullptr;
  event->size_bytes = size_bytes;
  return std::make_shared<TrackedStart>(TrackedStart{std::move(*event)});
}

void PendingStarts::add(const SessionState& state, Channel& channel, TrackedStart start) {
  if (channel.tracked_starts == nullptr) channel.tracked_starts = std::make_shared<PendingStarts>(state);
  proto::RunEvent& event = start.event;
  event.time_ms = epoch_ms();
  if (!channel.confirm && !channel.tx.is_selected()) {
    event.is_unconfirmed = true;
    return state.events.report(event::Started{}, [&event] { return facts_of_start(event); }, event);
  }
  QuotaShare room(state.shared.tracked_starts, sizeof(TrackedStart) + event.run.size() + event.step.size() +
                                                   event.message_id.size() + event.correlation_id.size());
  if (room) {
    channel.tracked_starts->entries_.push_back(
        {channel.tx.is_selected() ? channel.tx.number() : channel.confirms.last_client_tag(),
         std::make_unique<TrackedStart>(std::move(start)), std::move(room)});
  } else {
    state.events.report(event::StartForgotten{}, facts_of_start(event));
  }
}

void PendingStarts::settle(Entry& entry, bool is_taken) {
  const auto start = std::move(entry.start);
  if (start != nullptr && is_taken)
    state_.events.report(event::Started{}, [&start] { return facts_of_start(start->event); }, start->event);
}

void PendingStarts::settle(uint64_t client_tag, bool multiple, bool is_taken) {
  if (multiple) {
    for (; !entries_.empty() && (entries_.front().key <= client_tag || client_tag == 0); entries_.pop_front())
      settle(entries_.front(), is_taken);
    return;
  }
  const auto found = std::partition_point(
      entries_.begin(), entries_.end(), [client_tag](const Entry& entry) { return entry.key < client_tag; });
  if (found != entries_.end() && found->key == client_tag) settle(*found, is_taken);
  while (!entries_.empty() && entries_.front().start == nullptr) entries_.pop_front();
}

void PendingStarts::end_transaction(uint32_t number, bool is_committed) {
  for (; !entries_.empty() && entries_.front().key <= number; entries_.pop_front())
    settle(entries_.front(), is_committed);
}

void PendingStarts::on_return(const Channel& channel, const proto::Return& returned, Bytes header_payload) {
  auto event =
      run_start_of(*state_.snapshot->routing, returned.exchange, returned.routing_key, header_payload);
  if (!event) return;
  const auto found = std::find_if(entries_.begin(), entries_.end(), [&event](const Entry& entry) {
    return entry.start != nullptr && entry.start->event.run == event->run;
  });
  if (found != entries_.end()) return settle(*found, false);
  if (channel.confirm || channel.tx.is_selected()) return;
  event->time_ms = epoch_ms();
  state_.events.report(event::StartReturned{}, facts_of_start(*event), event);
}

void PendingStarts::record_as_unconfirmed() {
  for (; !entries_.empty(); entries_.pop_front()) {
    if (entries_.front().start != nullptr) entries_.front().start->event.is_unconfirmed = true;
    settle(entries_.front(), true);
  }
}

}  // namespace bellhop

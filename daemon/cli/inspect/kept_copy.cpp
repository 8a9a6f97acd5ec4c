#include "daemon/cli/inspect/kept_copy.h"

#include <algorithm>
#include <utility>

#include "config/queue_names.h"
#include "daemon/broker/queue_lock.h"
#include "daemon/pipeline/header_names.h"
#include "daemon/pipeline/park.h"
#include "daemon/pipeline/replayed.h"
#include "daemon/pipeline/retry.h"
#include "daemon/pipeline/return_address.h"
#include "proto/content_header.h"
#include "proto/table.h"

namespace bellhop {

namespace {

using Fate = Outcome::Fate;

Result<void> result_of(const Outcome& outcome) {
  if (outcome.fate == Fate::confirmed) return {};
  return Error{outcome.why.empty() ? "the broker nacked it, as it does for a full queue" : outcome.why};
}

// A park replaces the routing key, so a header keeps it for the replay. A dead letter has its own already.
Incoming with_routing_key_noted(Incoming message, size_t frame_bytes_max) {
  const auto header = proto::decode_content_header(message.header);
  if (!header || proto::find_field(header.value().header_fields(), routing_key_header)) return message;
  Buffer field, frame;
  proto::put_field(field, routing_key_header, message.routing_key);
  proto::HeaderEdits edits;
  edits.append = field;
  if (proto::put_content_header(frame, 0, header.value(), edits, frame_bytes_max))
    message.header.assign(frame.begin() + proto::frame_head_bytes, frame.end() - 1);
  return message;
}

}  // namespace

Result<uint16_t> try_publishing(ConfirmedPublisher& publisher, const std::string& exchange) {
  // The broker looks at the permission and the exchange before it refuses this expiration.
  constexpr std::array<uint8_t, 16> invalid{0, 60, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 1, '?'};
  const auto tried = publisher.publish({{exchange, "", invalid, {}}});
  if (!tried) return Error{tried.error()};
  return tried.value().front().code;
}

// No queue has an empty name.
Result<void> KeptCopies::check_may_write() {
  if (connection_.broker().is_topology_external) {
    const auto tried = try_publishing(publisher_, config::exchange_into(queue_));
    if (!tried) return Error{tried.error()};
    if (tried.value() == proto::reply::precondition_failed) return {};
  }
  constexpr std::array<uint8_t, proto::header_fixed_bytes> empty_header{0, 60};
  const auto outcomes = publisher_.publish({{"", "", empty_header, {}}});
  if (!outcomes) return Error{outcomes.error()};
  return outcomes.value().front().fate == Fate::returned ? Result<void>{}
                                                         : result_of(outcomes.value().front());
}

Result<void> KeptCopies::put_to_the_end(const Incoming& message) {
  if (const std::string exchange = exchange_for(message); !exchange.empty()) {
    const Outcome outcome = publish(message, exchange, message.routing_key);
    if (outcome.fate != Fate::refused && outcome.fate != Fate::returned) return result_of(outcome);
    is_exchange_refused_ = true;
  }
  auto sent = result_of(publish(message, "", queue_));
  if (sent && is_exchange_refused_ && message.routing_key != queue_) has_changed_a_key_ = true;
  return sent;
}

Result<std::string> KeptCopies::park(const Incoming& message) {
  const bool is_external = connection_.broker().is_topology_external;
  // An external topology has no Q.dlq.parked.
  const bool uses_neighbour = is_external && queue_.ends_with(config::dead_letter_suffix);
  const std::string parked = parked_queue_of(uses_neighbour ? queue_beside(queue_) : queue_, false);
  // If this is refused, the queue may be there all the same.
  if (!is_external) connection_.declare(kept_queue_declaration(parked, config::KeptQueues::classic));
  const Incoming copy =
      uses_neighbour ? message : with_routing_key_noted(message, connection_.frame_bytes_max());
  if (auto sent = result_of(publish(copy, is_external ? config::exchange_into(parked) : "", parked)); !sent)
    return Error{sent.error()};
  return parked;
}

bool KeptCopies::back_up(const Incoming& message) {
  if (backup_queue().size() > UINT8_MAX) return false;
  if (!has_backups_) {
    // Another command may be holding a copy that a killed one has left there.
    LockHolder unused;
    const auto lock = try_lock_queue(connection_, backup_queue(), unused);
    if (!lock || lock.value() == QueueLock::in_use) return false;
    const auto answer =
        connection_.declare(kept_queue_declaration(backup_queue(), config::KeptQueues::classic));
    has_backups_ = answer.kind == BrokerClient::Answer::Kind::done && answer.messages == 0;
  }
  return has_backups_ && publish(message, "", backup_queue()).fate == Fate::confirmed;
}

void KeptCopies::delete_backups() {
  if (std::exchange(has_backups_, false)) connection_.delete_queue(backup_queue());
}

// A fanout exchange that leads only to this queue keeps the routing key. Empty: the default exchange.
std::string KeptCopies::exchange_for(const Incoming& message) {
  const bool is_external = connection_.broker().is_topology_external;
  if (is_exchange_refused_ || (!is_external && message.exchange.empty() && message.routing_key == queue_))
    return {};
  std::string exchange = config::return_exchange_of(queue_);
  if (message.exchange == exchange || (message.exchange == queue_ && queue_.starts_with(config::wait_prefix)))
    return message.exchange;
  // A sidecar would trust this note if it came through the return exchange.
  const auto header = proto::decode_content_header(message.header);
  const auto note = header ? retry_note_in(header.value().header_fields()) : std::nullopt;
  if (note && note->queue == queue_) return {};
  if (is_external) return config::exchange_into(queue_);
  has_return_exchange_ = has_return_exchange_ ||
                         std::ranges::all_of(return_declarations(queue_), [this](const Declaration& each) {
                           return connection_.declare(each).kind == BrokerClient::Answer::Kind::done;
                         });
  is_exchange_refused_ = !has_return_exchange_;
  return has_return_exchange_ ? exchange : "";
}

Outcome KeptCopies::publish(const Incoming& message, const std::string& exchange, const std::string& key) {
  const auto header = copied_header(message.header, connection_.user(), connection_.frame_bytes_max());
  if (!header) return {Fate::unknown, "its headers cannot be read"};
  const auto outcomes = publisher_.publish({{exchange, key, *header, message.body}});
  return outcomes ? outcomes.value().front() : Outcome{Fate::unknown, outcomes.error()};
}

}  // namespace bellhop

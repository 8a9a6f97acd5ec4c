#include "daemon/cli/inspect/kept_copy.h"

#include <algorithm>
#include <utility>

#include "config/queue_names.h"
#include "daemon/broker/queue_lock.h"
#include "daemon/pipeline/park.h"
#include "daemon/pipeline/replayed.h"
#include "daemon/pipeline/retry.h"
#include "proto/content_header.h"

namespace bellhop {

namespace {

using Fate = Outcome::Fate;

Result<void> result_of(const Outcome& outcome) {
  if (outcome.fate == Fate::confirmed) return {};
  return Error{outcome.why.empty() ? "the broker nacked it, as it does for a full queue" : outcome.why};
}

}  // namespace

// No queue has an empty name.
Result<void> KeptCopies::check_may_write() {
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
  const std::string parked = parked_queue_of(queue_, false);
  // If this is refused, the queue may be there all the same.
  connection_.declare(kept_queue_declaration(parked, config::KeptQueues::classic));
  if (auto sent = result_of(publish(message, "", parked)); !sent) return Error{sent.error()};
  return parked;
}

bool KeptCopies::back_up(const Incoming& message) {
  if (backup_queue().size() > UINT8_MAX) return false;
  if (!has_backups_) {
    // Another command may be holding a copy that a killed one has left there.
    const auto lock = try_lock_queue(connection_, backup_queue());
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
  if (is_exchange_refused_ || (message.exchange.empty() && message.routing_key == queue_)) return {};
  std::string exchange = config::return_exchange_of(queue_);
  if (message.exchange == exchange || (message.exchange == queue_ && queue_.starts_with(config::wait_prefix)))
    return message.exchange;
  // A sidecar would trust this note if it came through the return exchange.
  const auto header = proto::decode_content_header(message.header);
  const auto note = header ? retry_note_in(header.value().header_fields()) : std::nullopt;
  if (note && note->queue == queue_) return {};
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

// Asks a broker about a queue or an exchange that exists: how it differs from its declaration, what kind it
// is, how much it holds. AMQP 0-9-1 has no question for the first two, so refusals tell (inequivalence.h).
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "daemon/broker/broker_client.h"
#include "daemon/broker/inequivalence.h"

namespace bellhop {

struct Existing {
  std::vector<Difference> differences;        // empty: the refusal is about something else
  QueueType queue_type = QueueType::unknown;  // if that is among the differences
  bool is_complete = false;                   // false: there may be more that the broker did not name
  bool is_lost = false;                       // the connection ended meanwhile
};

// Blocking. The broker refused `item` with 406 and the text `refusal`. Nothing at the broker changes: each
// further declaration either differs, or says what is there already.
Existing differences_of(BrokerClient& connection, const Declaration& item, const std::string& refusal);

struct QueueKind {
  QueueType type = QueueType::unknown;
  // Of the queue's own arguments. A policy may set others, which nobody can see over AMQP.
  std::optional<int64_t> delivery_limit;
  std::optional<std::string> dead_letter_exchange, dead_letter_routing_key;
  bool has_single_active_consumer = false, has_message_ttl = false;
  bool has_byte_limit = false, drops_head = true, is_auto_delete = false;
  std::string delayed_retry;  // x-delayed-retry-type; empty: none
  std::string problem;        // why the type is unknown: mostly a missing permission to configure
};

// The queue must be there. An error: the connection is lost.
Result<QueueKind> kind_of_queue(BrokerClient& connection, const std::string& queue);

using proto::QueueCounts;

// Ready messages and consumers. Nothing: no such queue. An error: refused or lost, in the broker's words.
Result<std::optional<QueueCounts>> counts_of_queue(BrokerClient& connection, const std::string& queue);
// The same for a caller that acts on the count: it waits up to 10 s for a quorum queue that is too busy to
// tell.
Result<std::optional<QueueCounts>> await_counts_of_queue(BrokerClient& connection, const std::string& queue);

}  // namespace bellhop

// What kind of queue a name stands for, asked without changing anything. AMQP 0-9-1 has no question for it,
// but RabbitMQ refuses a declaration with a type that no queue can have, and names the type that is there
// (inequivalence.h). A queue that is not there is not made by it.
#pragma once

#include <optional>
#include <string>

#include "daemon/broker/broker_client.h"
#include "daemon/broker/inequivalence.h"
#include "proto/method.h"

namespace bellhop {

struct QueueKind {
  QueueType type = QueueType::unknown;
  // Of the queue's own arguments. A policy may set others, which nobody can see over AMQP.
  std::optional<int64_t> delivery_limit;
  std::optional<std::string> dead_letter_exchange, dead_letter_routing_key;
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

#include "daemon/cli/inspect/kept_search.h"

#include <fmt/format.h>

#include <algorithm>

#include "config/queue_names.h"
#include "daemon/base/epoch.h"
#include "daemon/broker/broker_login.h"
#include "daemon/broker/queue_reader.h"
#include "daemon/cli/inspect/message_view.h"
#include "daemon/cli/inspect/return_cost.h"
#include "daemon/pipeline/park.h"
#include "daemon/pipeline/run_events.h"

namespace bellhop {

namespace {

// Of one queue. Whoever else reads it misses these meanwhile.
constexpr uint64_t searched_messages_max = 10'000, searched_bytes_max = uint64_t{256} << 20;
constexpr uint64_t taken_at_once = 16;

struct Sighting {
  std::string reason;
  QueueCounts counts;
};
using Searched = Result<std::optional<Sighting>>;

Searched take_until_found(QueueReader& reader, QueueCounts counts, const RunSummary& run) {
  uint64_t seen = 0, bytes = 0;
  while (seen < counts.messages) {
    if (seen >= searched_messages_max || bytes >= searched_bytes_max)
      return Error{fmt::format("only the first {} of its {} messages were looked at", seen, counts.messages)};
    const auto taken = reader.take(static_cast<size_t>(std::min(taken_at_once, counts.messages - seen)));
    if (!taken) return Error{taken.error()};
    if (taken.value().empty()) break;
    for (const Incoming& message : taken.value()) {
      const MessageView view(message);
      const auto at = run_event_at(view.header());
      if (at && at->run == run.run && at->step == run.step)
        return std::optional(Sighting{view.reason(), counts});
      ++seen;
      bytes += message.header.size() + message.body.size();
    }
  }
  return std::optional<Sighting>{};
}

Searched search_queue(BrokerClient& connection, const std::string& queue, const RunSummary& run) {
  const auto counts = await_counts_of_queue(connection, queue);
  if (!counts) return Error{counts.error()};
  if (!counts.value() || counts.value()->messages == 0) return std::optional<Sighting>{};
  const auto kind = kind_of_queue(connection, queue);
  if (!kind) return Error{kind.error()};
  const ReturnCost cost = cost_of_return(kind.value(), connection.broker_version());
  if (cost.wears())
    return Error{"a look may count towards a delivery limit, so that is left to `bellhop peek`"};
  if (cost.delays) return Error{"it has delayed retry, so a look would hide its messages"};
  if (kind.value().type == QueueType::stream) return Error{"it is a stream"};
  auto reader = QueueReader::open(connection, queue, counts.value()->consumers);
  if (!reader) return Error{reader.error()};
  Searched searched = take_until_found(reader.value(), *counts.value(), run);
  reader.value().give_back_all(!cost.counts);
  return searched;
}

}  // namespace

std::vector<std::string> search_kept_queues(const config::Broker& broker, const std::string& vhost,
                                            FoundRun& found) {
  RunSummary& run = found.history->summary;
  if (!run.is_under_way() || run.due_ms > std::max(epoch_ms(), run.last_ms)) return {};
  const BrokerLogin login = log_in_to_broker(broker, vhost);
  if (login.connection == nullptr)
    return {"the step's dead letters were not searched: " + login.problems.front()};
  std::vector<std::string> unsearched;
  for (const auto& [queue, state] :
       {std::pair{config::dead_letter_queue_of(run.queue), RunState::dead_lettered},
        std::pair{parked_queue_of(run.queue, false), RunState::parked}}) {
    const Searched searched = search_queue(*login.connection, queue, run);
    if (!searched)
      unsearched.push_back(fmt::format("the run may be in queue '{}': {}", queue, searched.error()));
    if (!searched || !searched.value()) continue;
    run.state = state;
    run.queue = queue;
    run.reason = searched.value()->reason;
    found.counts = searched.value()->counts;
    found.history->is_found_in_queue = true;
    unsearched.clear();
    break;
  }
  login.connection->close();
  return unsearched;
}

}  // namespace bellhop

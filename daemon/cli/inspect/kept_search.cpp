#include "daemon/cli/inspect/kept_search.h"

#include <fmt/format.h>

#include <algorithm>
#include <iostream>

#include "config/queue_names.h"
#include "daemon/base/epoch.h"
#include "daemon/broker/broker_login.h"
#include "daemon/cli/inspect/interruption.h"
#include "daemon/cli/inspect/message_view.h"
#include "daemon/cli/inspect/queue_scan.h"
#include "daemon/pipeline/park.h"
#include "daemon/pipeline/run_events.h"

namespace bellhop {

namespace {

// Of one queue. Other commands wait meanwhile.
constexpr uint64_t searched_messages_max = 10'000, searched_bytes_max = uint64_t{256} << 20;

struct Sighting {
  std::string reason;
  QueueCounts counts;
};
using Searched = Result<std::optional<Sighting>>;

Searched take_until_found(QueueScan& scan, const RunSummary& run) {
  const QueueCounts counts = scan.counts();
  uint64_t seen = 0, bytes = 0;
  while (seen < counts.messages) {
    if (seen >= searched_messages_max || bytes >= searched_bytes_max)
      return Error{fmt::format("only the first {} of its {} messages were looked at", seen, counts.messages)};
    const auto taken = scan.next(searched_messages_max - seen);
    if (!taken) return Error{taken.error()};
    if (taken.value().empty())
      return Error{fmt::format("only {} of its {} messages could be taken", seen, counts.messages)};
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

Searched search_queue(const config::Config& config, BrokerClient& connection, ConfirmedPublisher& publisher,
                      const std::string& queue, const RunSummary& run) {
  const auto counts = await_counts_of_queue(connection, queue);
  if (!counts) return Error{counts.error()};
  if (!counts.value()) return std::optional<Sighting>{};
  QueueScan scan(connection, publisher, queue, std::cerr);
  if (const auto opened = scan.open(config); !opened) return Error{opened.error()};
  if (scan.counts().messages == 0) return std::optional<Sighting>{};
  const ReturnCost& cost = scan.cost();
  if (cost.wears())
    return Error{"a look may count towards a delivery limit, so that is left to `bellhop peek`"};
  if (cost.delays) return Error{"it has delayed retry, so a look would hide its messages"};
  if (scan.kind().type == QueueType::stream) return Error{"it is a stream"};
  const CaughtInterruptions caught;
  if (const auto begun = scan.begin(false, false); !begun) return Error{begun.error()};
  Searched searched = take_until_found(scan, run);
  if (const auto finished = scan.finish(); !finished) return Error{finished.error()};
  return searched;
}

}  // namespace

std::vector<std::string> search_kept_queues(const config::Config& config, const std::string& vhost,
                                            FoundRun& found) {
  RunSummary& run = found.history->summary;
  if (!run.is_under_way() || run.due_ms > std::max(epoch_ms(), run.last_ms)) return {};
  const BrokerLogin login = log_in_to_broker(config.broker, vhost);
  if (login.connection == nullptr)
    return {"the step's dead letters were not searched: " + login.problems.front()};
  announce_alarm(*login.connection, std::cerr, [] { return is_interrupted != 0; });
  ConfirmedPublisher publisher(*login.connection);
  std::vector<std::string> unsearched;
  for (const auto& [queue, state] :
       {std::pair{config::dead_letter_queue_of(run.queue), RunState::dead_lettered},
        std::pair{parked_queue_of(run.queue, false), RunState::parked}}) {
    const Searched searched = search_queue(config, *login.connection, publisher, queue, run);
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
  if (is_interrupted != 0) (void)std::raise(SIGINT);
  return unsearched;
}

}  // namespace bellhop

#include "daemon/cli/inspect/ways_back.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "config/queue_names.h"
#include "daemon/base/problem_lines.h"
#include "daemon/claims/digest.h"
#include "daemon/cli/inspect/words.h"
#include "daemon/pipeline/deaths.h"
#include "daemon/pipeline/header_names.h"
#include "daemon/pipeline/replayed.h"
#include "proto/table.h"

namespace bellhop {

namespace {

std::string return_exchange_of(const std::string& queue) {
  constexpr size_t name_bytes_max = 255;
  const std::string prefix = "bellhop.return.";
  return prefix + (prefix.size() + queue.size() <= name_bytes_max ? queue : sha256_hex(as_bytes(queue)));
}

// Whether `queue`, which is not the step's own, got the message as it was sent to that step.
bool died_beside(const MessageView& message, const Destination& step, const std::string& queue) {
  if (queue == step.step_queue) return false;
  return std::ranges::any_of(deaths_of(message.fields()), [&](const Death& death) {
    return death.queue == queue && death.exchange == step.exchange && !death.routing_keys.empty() &&
           death.routing_keys.front() == step.routing_key;
  });
}

}  // namespace

Result<WayBack> WaysBack::find(const MessageView& message, const std::optional<ReplayTarget>& target) {
  using Evidence = ReturnAddress::Evidence;
  if (target) return to_target(message, *target);
  const auto found = return_address(message.fields(), options_.queue, routing_);
  // Nothing says that it has failed anywhere, so it was discarded from its working queue.
  if (!found && is_saved_from(options_.queue) && !config::is_holding_queue(options_.queue) &&
      !proto::find_field(message.fields(), error_header))
    return to_origin(message, options_.queue, {});
  if (!found) return Error{found.error() + ": name it with --to"};
  const auto& [evidence, queue, stop] = found.value();
  // A shared dead-letter queue has a name that ends in .dlq too, and no queue beside it.
  const bool is_unknown = evidence == Evidence::slip ||
                          (evidence == Evidence::name && !destinations_.find_queue(queue)) ||
                          (evidence == Evidence::stale_death && !is_dead_letter_of(message, queue));
  // The slip must name one queue, and the message must not have died in another that listens at that stop.
  const bool may_follow_slip = stop && (evidence != Evidence::stale_death ||
                                        (!stop->pipeline.empty() && !died_beside(message, *stop, queue)));
  if (is_unknown && may_follow_slip) {
    if (stop->pipeline.empty() || evidence == Evidence::slip) return directly(*stop, true);
    return to_origin(message, stop->step_queue, stop);
  }
  if (is_unknown && evidence == Evidence::stale_death)
    return Error{fmt::format(
        "its origin is in doubt: x-death names queue '{}', but it may have failed elsewhere since: name the "
        "queue with --to /QUEUE",
        printable(queue))};
  return to_origin(message, queue, stop);
}

// A queue in which the message has been before is its origin. Any other place gets it as the operator says.
Result<WayBack> WaysBack::to_target(const MessageView& message, const ReplayTarget& target) {
  const bool is_origin =
      target.exchange.empty() &&
      (target.routing_key == queue_beside(options_.queue) || is_saved_from(target.routing_key) ||
       original_routing_key(message.fields(), options_.queue, target.routing_key));
  if (is_origin) return to_origin(message, target.routing_key, {});
  return directly({target.exchange, target.routing_key}, false);
}

Result<WayBack> WaysBack::to_origin(const MessageView& message, const std::string& queue,
                                    std::optional<Destination> stop) {
  if (queue == options_.queue && !is_saved_from(queue)) return directly({"", queue}, true);
  if (auto there = destinations_.find_queue(queue); !there) return Error{there.error()};
  // The slip says nothing about a queue that only listens to a step's messages.
  if (stop && !stop->pipeline.empty() && stop->step_queue != queue) stop.reset();
  if (stop && !destinations_.settle(*stop)) stop.reset();
  const std::string key = is_saved_from(queue) ? message.message().routing_key
                                               : original_routing_key(message.fields(), options_.queue, queue)
                                                     .value_or(stop ? stop->routing_key : queue);
  const bool is_plain = key == queue && (options_.without_cc || !has_cc(message.fields()));
  if (is_plain) return directly({"", queue}, true);
  if (!has_return_exchange(queue)) return directly(stop.value_or(Destination{"", queue}), true);
  return WayBack{{"", queue}, {return_exchange_of(queue), key}, true, false};
}

Result<WayBack> WaysBack::directly(Destination to, bool keeps_cc_aside) {
  if (auto there = destinations_.settle(to); !there) return Error{there.error()};
  if (to.exchange.empty() && to.routing_key == options_.queue && !is_saved_from(to.routing_key))
    return Error{"it came from this queue itself: name another place with --to"};
  if (to.exchange.empty() && connection_.broker().is_topology_external && has_return_exchange(to.routing_key))
    return WayBack{to, {return_exchange_of(to.routing_key), to.routing_key}, true, false};
  return WayBack{to, to, false, keeps_cc_aside};
}

bool WaysBack::has_return_exchange(const std::string& queue) {
  const auto [known, is_new] = return_exchanges_.try_emplace(queue, true);
  if (!is_new || options_.dry_run || connection_.broker().is_topology_external) return known->second;
  Declaration exchange = exchange_named(return_exchange_of(queue));
  exchange.type = "fanout";
  for (const Declaration& each :
       {exchange, Declaration{Declaration::Kind::binding, queue, exchange.name, ""}}) {
    const auto answer = connection_.declare(each);
    if (answer.kind == BrokerClient::Answer::Kind::done) continue;
    give_up_return_exchange(queue, answer.text);
    break;
  }
  return known->second;
}

void WaysBack::give_up_return_exchange(const std::string& queue, const std::string& why) {
  if (!std::exchange(return_exchanges_[queue], false)) return;
  if (connection_.broker().is_topology_external)
    return print_problem(
        err_, fmt::format("warning: exchange '{}' cannot be used ({}): {}, with '{}' in role.serves",
                          return_exchange_of(queue), why, import_advice, queue));
  err_ << fmt::format(
      "bellhop: warning: exchange '{0}' cannot be used ({1}). Messages go to '{2}' by their slip, or else "
      "with "
      "the queue's name as their routing key, which its dead-letter exchange may not route. To keep the key, "
      "allow this user to configure, write and read '{0}', and to write '{2}'\n",
      printable(return_exchange_of(queue)), printable(why), printable(queue));
}

// Whether the message came here by the exchange and the key that the queue's arguments give its dead letters.
bool WaysBack::is_dead_letter_of(const MessageView& message, const std::string& queue) {
  const auto [known, is_new] = kinds_.try_emplace(queue);
  if (is_new && destinations_.find_queue(queue)) {
    if (const auto kind = kind_of_queue(connection_, queue)) known->second = kind.value();
  }
  const QueueKind& kind = known->second;
  const auto key = kind.dead_letter_routing_key ? kind.dead_letter_routing_key
                                                : original_routing_key(message.fields(), "", queue);
  // A copy that took a dead letter's place (kept_copy.h) has kept only the key.
  const std::string& exchange = message.message().exchange;
  const bool is_copy = kind.dead_letter_exchange && exchange == return_exchange_of(options_.queue);
  return (is_copy || kind.dead_letter_exchange == exchange) && key == message.message().routing_key;
}

}  // namespace bellhop

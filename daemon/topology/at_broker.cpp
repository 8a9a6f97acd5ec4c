#include "daemon/topology/at_broker.h"

#include "config/queue_names.h"
#include "daemon/broker/queue_reader.h"
#include "daemon/broker/reply_texts.h"
#include "daemon/topology/permissions.h"
#include "daemon/topology/topology.h"

namespace bellhop {

std::function<bool(const std::string&)> askable_names(const BrokerClient& connection,
                                                      const config::Config& config) {
  if (!config.broker.is_topology_external || !config.role || connection.broker_version() < std::pair(4, 2))
    return [](const std::string&) { return true; };
  return [needs = permissions_of(config)](const std::string& name) {
    // The role's patterns also fit the wait queues of its former delays.
    const bool is_own_wait =
        name.starts_with(config::wait_prefix) && needs.has_any_on(config::lock_queue_of(name));
    return is_own_wait || needs.has_any_on(name);
  };
}

Result<TopologySurvey> survey_topology(BrokerClient& connection, const config::Config& config) {
  using Kind = BrokerClient::Answer::Kind;
  Topology topology = topology_of(config);
  const Permissions needs = permissions_of(config);
  for (const std::string& queue : topology.foreign_queues) {
    if (needs.has_any_on(queue)) topology.items.push_back(queue_named(queue));
  }
  const auto is_askable = askable_names(connection, config);
  TopologySurvey survey;
  for (const Declaration& item : topology.items) {
    if (item.kind == Declaration::Kind::binding || !is_askable(item.name)) continue;
    const auto answer = connection.declare_passive(item);
    if (answer.kind == Kind::lost) return Error{item.text() + ": " + answer.text};
    if (answer.kind == Kind::done) ++survey.found;
    // A queue whose node is down gives 404 too.
    if (item.kind == Declaration::Kind::queue ? says_no_queue(answer.text)
                                              : answer.code == proto::reply::not_found)
      (!config.role || needs.has_any_on(item.name) ? survey.missing : survey.missing_for_others)
          .push_back(item.text());
  }
  return survey;
}

Result<QueueKind> kind_in_topology(BrokerClient& connection, const config::Config& config,
                                   const std::string& queue) {
  const Topology topology = config.broker.is_topology_external ? topology_of(config) : Topology{};
  const Declaration* const item = topology.find(queue_named(queue));
  if (item == nullptr) return kind_of_queue(connection, queue);
  const auto text_of = [item](const char* name) {
    const auto* const text = std::get_if<std::string>(item->argument(name));
    return text != nullptr ? std::optional(*text) : std::nullopt;
  };
  QueueKind kind;
  kind.type = type_by_consuming(connection, queue);
  if (kind.type != (text_of("x-queue-type") == "quorum" ? QueueType::quorum : QueueType::classic))
    return kind_of_queue(connection, queue);
  if (const auto* const limit = std::get_if<int64_t>(item->argument("x-delivery-limit")))
    kind.delivery_limit = *limit;
  kind.dead_letter_exchange = text_of("x-dead-letter-exchange");
  kind.dead_letter_routing_key = text_of("x-dead-letter-routing-key");
  // An import leaves an older queue as it is, and a reader's consumer must not delete that.
  kind.is_auto_delete = kind.type == QueueType::classic;
  kind.has_message_ttl = item->argument("x-message-ttl") != nullptr;
  return kind;
}

}  // namespace bellhop

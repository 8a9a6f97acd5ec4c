#include "daemon/topology/cost.h"

#include <fmt/format.h>

#include "config/problems.h"
#include "daemon/topology/topology.h"
#include "proto/text.h"

namespace bellhop {

namespace {

// What each is for.
std::vector<std::string> own_connections_of(const config::Config& config) {
  if (!config.broker.can_log_in()) return {};
  std::vector<std::string> uses{"login and declarations", "queue counts"};
  if (config.tracks_runs()) uses.insert(uses.end(), {"run events", "the status page's runs"});
  if (config.spool) uses.insert(uses.end(), {"the spooling routes", "spooled publishes without confirms"});
  return uses;
}

}  // namespace

std::vector<std::string> broker_cost_lines(const config::Config& config) {
  constexpr size_t of_client = 2;  // its own, and one for retries, parks and hops
  const std::vector<std::string> own = own_connections_of(config);
  std::vector<std::string> lines{fmt::format(
      "up to {} connections with one client connection, {} more for each further one, {} at limits.sessions",
      own.size() + of_client, of_client, own.size() + of_client * config.limits.sessions)};
  if (!own.empty()) lines.push_back(fmt::format("  {} are bellhop's own: {}", own.size(), joined(own, ", ")));
  if (config.http.enabled)
    lines.emplace_back(
        "  beyond that, HTTP counts as one client connection, and as another for each queue that it receives "
        "from and each large publish");
  const Topology topology = topology_of(config);
  lines.push_back(fmt::format(
      "up to {} queues for the steps and queues that this file names, and 1 for each other queue that parks",
      std::ranges::count(topology.items, Declaration::Kind::queue, &Declaration::kind)));
  for (const config::QueueRule& rule : config.queues) {
    if (!rule.options.has_any() || !is_among(rule.match, topology.unresolved_rules)) continue;
    const auto delays = rule.options.retry_ms.value_or(std::vector<uint32_t>());
    const size_t others = config.broker.is_topology_external ? 3 : 2;  // .dlq, .parked, and a lock
    lines.push_back(fmt::format("  {} for each queue that matches {}",
                                std::set(delays.begin(), delays.end()).size() + others,
                                config::quoted(rule.match)));
  }
  return lines;
}

}  // namespace bellhop

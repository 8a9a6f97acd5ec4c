#include "daemon/admin/sources.h"

#include <algorithm>

#include "daemon/metrics/waits.h"

namespace bellhop {

namespace {

const char* text_of(Meter::BrokerState broker) {
  switch (broker) {
    case Meter::BrokerState::up:
      return "reached";
    case Meter::BrokerState::down:
      return "no broker can be reached; the log says why";
    case Meter::BrokerState::refuses:
      return "refuses bellhop's login; the log says why";
    case Meter::BrokerState::unknown:
      break;
  }
  return "not reached yet, bellhop is trying";
}

ReadyCheck check_of(const SpoolState& spool) {
  if (!spool.trouble.empty()) return {"spool", spool.trouble, false};
  return {"spool", spool.is_nearly_full ? "is nearly full (spool.max_bytes)" : "has room",
          !spool.is_nearly_full};
}

}  // namespace

std::vector<std::string> vhosts_to_ask(const AdminSources& sources) {
  constexpr size_t vhosts_max = 8;
  std::vector<std::string> vhosts = sources.vhosts();
  vhosts.resize(std::clamp<size_t>(vhosts.size(), 1, vhosts_max));
  return vhosts;
}

std::vector<ReadyCheck> ready_checks(const AdminSources& sources) {
  std::vector<ReadyCheck> checks;
  const Meter::BrokerState broker = sources.meter->broker();
  checks.push_back({"broker", text_of(broker), broker == Meter::BrokerState::up});
  if (sources.spool) {
    const SpoolState spool = sources.spool();
    // A service that is taken out of its load balancer gains nothing from a spool.
    if (broker == Meter::BrokerState::down && spool.knows_broker && sources.config()->has_spooling_route())
      checks.back() = {"broker", "no broker can be reached; the spool stands in for it", true};
    checks.push_back(check_of(spool));
  }
  const auto names = sources.meter->names();
  const std::vector<std::string> waits = what_is_waited_for();
  const auto config = sources.config();  // a reload must not end it meanwhile
  for (const config::Store& store : config->stores) {
    const auto number = names->stores.number(store.name);
    const std::string name = "store '" + store.name + "'";
    const bool is_failing = number && sources.meter->store(*number).totals().is_failing;
    const bool is_waited_for = std::find(waits.begin(), waits.end(), name) != waits.end();
    checks.push_back({name,
                      is_failing      ? "its last three operations failed; the log says why"
                      : is_waited_for ? "not available since the start; the log says why"
                                      : "works",
                      !is_failing && !is_waited_for});
  }
  const bool draining = sources.is_draining();
  checks.push_back({"draining", draining ? "bellhop is shutting down" : "no", !draining});
  return checks;
}

}  // namespace bellhop

#include "daemon/admin/sources.h"

#include <algorithm>

#include "config/always_spooled.h"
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

ReadyCheck check_store(const AdminSources& sources, const std::string& store, bool with_reasons) {
  const std::string name = "store '" + store + "'";
  if (const std::string silence = sources.store_silence(store); !silence.empty())
    return {name, silence, false};
  const auto failed = [&](const std::string& text, const std::string& reason) -> ReadyCheck {
    if (with_reasons && !reason.empty()) return {name, text, false, reason};
    return {name, text + "; the log says why", false};
  };
  const auto number = sources.meter->names()->stores.number(store);
  if (number && sources.meter->store(*number).totals().is_failing) {
    const auto failure = sources.meter->store(*number).health().failure;
    return failed("its last three operations failed", failure ? failure->reason : "");
  }
  if (std::ranges::contains(what_is_waited_for(), name))
    return failed("not available since the start", reason_of_wait(name));
  return {name, "works", true};
}

std::vector<ReadyCheck> ready_checks(const AdminSources& sources, bool with_reasons) {
  std::vector<ReadyCheck> checks;
  const Meter::BrokerState broker = sources.meter->broker();
  checks.push_back({"broker", text_of(broker), broker == Meter::BrokerState::up});
  const auto config = sources.config();  // a reload must not end it meanwhile
  bool has_spool_room = false;
  if (sources.spool) {
    const SpoolState spool = sources.spool();
    const bool stands_in = spool.knows_broker && config->has_spooling_route();
    // A service that is taken out of its load balancer gains nothing from a spool.
    if (stands_in && broker == Meter::BrokerState::down)
      checks.back() = {"broker", "no broker can be reached; the spool stands in for it", true};
    if (stands_in && broker == Meter::BrokerState::unknown && spool.is_always)
      checks.back() = {"broker", "not reached yet; the spool stands in for it", true};
    checks.push_back(check_of(spool));
    has_spool_room = checks.back().ok;
  }
  for (const config::Store& store : config->stores) {
    ReadyCheck& check = checks.emplace_back(check_store(sources, store.name, with_reasons));
    if (check.ok || !has_spool_room || !config::is_written_only_through_spool(*config, store.name)) continue;
    check.text += "; the spool keeps its payloads meanwhile";
    check.ok = true;
  }
  const bool draining = sources.is_draining();
  checks.push_back({"draining", draining ? "bellhop is shutting down" : "no", !draining});
  return checks;
}

}  // namespace bellhop

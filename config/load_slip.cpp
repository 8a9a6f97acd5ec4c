// slip: where a carried itinerary may send a message. A header must not be able to send one anywhere.
#include <algorithm>
#include <unordered_set>

#include "config/load_sections.h"
#include "config/names.h"

namespace bellhop::config {

namespace {

// The exchanges that the configuration itself names. The default exchange reaches every queue, so it has to
// be written in slip.allowed_exchanges.
std::vector<std::string> named_exchanges(const Config& config) {
  std::vector<std::string> out;
  std::ranges::transform(config.pipelines, std::back_inserter(out), &Pipeline::name);
  for (const Route& route : config.routes) {
    if (route.match_exchange) out.push_back(*route.match_exchange);
    if (route.to_exchange) out.push_back(*route.to_exchange);
    for (const ItineraryStop& stop : route.slip_itinerary) out.push_back(stop.exchange);
  }
  std::erase(out, "");
  return out;
}

}  // namespace

void load_slip(Section& root, Config& config) {
  // Each exchange once, in the order in which they came.
  std::unordered_set<std::string> seen;
  const auto allow = [&](const std::string& exchange) {
    if (seen.insert(exchange).second) config.slip_allowed_exchanges.push_back(exchange);
  };
  Section section(root.find_mapping("slip"));
  if (!section.ok()) return;
  const auto allowed = section.find("allowed_exchanges");
  if (const auto items = allowed ? allowed->sequence("exchanges") : std::nullopt) {
    for (const Value& item : *items) {
      const auto exchange = item.text();
      if (exchange && check_exchange(item, *exchange)) allow(*exchange);
    }
  } else {
    std::ranges::for_each(named_exchanges(config), allow);
  }
  section.read_choice<bool>("envelope", config.slip_envelope, {{"none", false}, {"acemq", true}});
  section.finish();
}

}  // namespace bellhop::config

// A route is tried with the publishes that others are least likely to match: they have only its own headers,
// and wherever it leaves a choice, a word that no file can have. Only a wildcard matches that word, so an
// earlier route that takes such a publish also takes it with any other word.
#include "config/covered_routes.h"

#include <algorithm>
#include <utility>

#include "config/routing_table.h"
#include "proto/table.h"

namespace bellhop::config {

namespace {

constexpr std::string_view foreign_word("\0", 1);
constexpr size_t trial_keys_max = 256;

// Key number `trial` of a pattern: its digits in base `lengths` say how many words each `#` stands for.
// Nothing: there are not so many.
std::optional<std::string> trial_key(const std::vector<std::string>& pattern, size_t trial, size_t lengths) {
  std::string key;
  for (const std::string& word : pattern) {
    const size_t count = word == "#" ? std::exchange(trial, trial / lengths) % lengths : 1;
    for (size_t i = 0; i < count; ++i) key.append(word == "#" || word == "*" ? foreign_word : word) += '.';
  }
  if (trial != 0) return {};
  return key.substr(0, key.empty() ? 0 : key.size() - 1);
}

// Empty: it can be reached, or may be. A plan's counter is its route's index plus 1.
std::set<std::string> routes_covering(const Config& config, size_t index, const RoutingTable& table,
                                      size_t lengths) {
  const Route& route = config.routes[index];
  // Such a route is there to be published to by its name.
  if (!route.match_exchange && !route.match_routing_key && route.match_headers.empty() &&
      table.by_name(route.name) != nullptr)
    return {};
  Buffer fields;
  for (const auto& [name, text] : route.match_headers) proto::put_field(fields, name, text);
  const std::string exchange = route.match_exchange.value_or(std::string(foreign_word));
  const std::vector<std::string> pattern = topic_words(route.match_routing_key.value_or("#"));
  std::set<std::string> covering;
  for (size_t trial = 0; trial <= trial_keys_max; ++trial) {
    const auto key = trial_key(pattern, trial, lengths);
    if (!key) return covering;
    const Plan& plan = table.find(exchange, *key, fields);
    if (plan.counter == 0 || plan.counter > index) break;
    covering.insert(plan.name);
    if (config.routes[plan.counter - 1].match_routing_key.value_or("#") == "#") return covering;
  }
  return {};
}

}  // namespace

std::map<size_t, std::set<std::string>> covered_routes(const Config& config) {
  size_t routes = 0;
  const std::shared_ptr<const Config> borrowed(std::shared_ptr<void>(), &config);
  const RoutingTable table(borrowed, [&routes](const std::string&) { return ++routes; });
  // Of more foreign words in a row than a pattern has `*`, its `#` takes one, and so would take any number.
  size_t stars_max = 0;
  std::map<size_t, std::set<std::string>> covered;
  for (size_t i = 0; i < config.routes.size(); ++i) {
    const Route& route = config.routes[i];
    if (auto names = routes_covering(config, i, table, stars_max + 2); !names.empty()) {
      covered.emplace(i, std::move(names));
    } else {
      const auto stars = std::ranges::count(topic_words(route.match_routing_key.value_or("")), "*");
      stars_max = std::max(stars_max, static_cast<size_t>(stars));
    }
  }
  return covered;
}

}  // namespace bellhop::config

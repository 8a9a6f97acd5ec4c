// The file of `bellhop check --tests`: publishes, and what is expected of each
// (config/bellhop-tests.schema.json).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace bellhop::config {

// A publish that is only thought of. It has exactly one of exchange, route and queue.
struct TrialPublish {
  std::optional<std::string> exchange, route, queue;
  std::string routing_key;
  std::vector<std::pair<std::string, std::string>> headers;
  uint64_t body_bytes = 0;
};

struct Expectation {
  std::string key;
  std::vector<std::string> values;  // one for a single value; none for null or an empty list
  std::string place;                // file:line:column
};

struct RouteTest {
  std::string name;  // may be empty
  TrialPublish publish;
  std::vector<Expectation> expected;
};

struct RouteTests {
  std::vector<RouteTest> cases;
  std::vector<std::string> errors, warnings;  // as those of a configuration
};

// Errors name the file as `name`.
RouteTests load_route_tests(std::string_view yaml, const std::string& name);

}  // namespace bellhop::config

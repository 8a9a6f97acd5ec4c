#include "config/route_index.h"

#include <algorithm>
#include <cstdlib>
#include <map>
#include <random>

#include "config/routing_table.h"
#include "proto/table.h"
#include "test/support/catch.h"

using namespace bellhop;
using namespace bellhop::config;

namespace {

struct DrawnPublish {
  std::string exchange, key;
  Buffer header_fields;
  std::map<std::string, std::optional<std::string>> header_texts;  // what a route must see in header_fields
};

// Draws from few words, so that routes overlap and a publish often matches several.
class RouteDice {
 public:
  explicit RouteDice(uint32_t seed) : random_(seed) {}
  size_t below(size_t end) { return random_() % end; }

  Route route(size_t number) {
    Route route;
    route.name = std::to_string(number);
    if (below(3) != 0) route.match_exchange = one_of({"orders", "orders", ""});
    if (below(6) != 0) route.match_routing_key = key();
    // A route that takes everything would hide all later ones, so a route without a key gets a header.
    for (size_t left = below(3) + (route.match_routing_key ? 0 : 1); left > 0; --left)
      route.match_headers[header_name()] = header_text();
    return route;
  }

  DrawnPublish publish() {
    DrawnPublish publish{one_of({"orders", "orders", "", "other"}), key(), {}, {}};
    for (size_t left = below(6); left > 0; --left) {
      const std::string name = header_name();
      publish.header_texts[name] = put_header(publish.header_fields, name);
    }
    if (below(10) == 0) {  // a truncated field does not count
      put_header(publish.header_fields, header_name());
      publish.header_fields.pop_back();
    }
    return publish;
  }

 private:
  std::string one_of(std::initializer_list<const char*> choices) {
    return choices.begin()[below(choices.size())];
  }
  std::string header_name() { return one_of({"a", "tenant", "CC"}); }
  std::string header_text() { return one_of({"a", "", "*", "17", "-1", "true"}); }
  std::string key() {
    std::string key;
    for (size_t left = below(6); left > 0; --left)
      key += one_of({"a", "a", "b", "17", "", "a*", "*", "#"}) + (left > 1 ? "." : "");
    return key;
  }
  // Returns the text that the header matches, if any.
  std::optional<std::string> put_header(Buffer& out, const std::string& name) {
    switch (below(8)) {
      case 0:
        proto::put_field(out, name, int64_t{-1});
        return "-1";
      case 1:
        proto::put_timestamp_field(out, name, 17);
        return "17";
      case 2:
        proto::put_bool_field(out, name, true);
        return "true";
      case 3:
        proto::put_table_field(out, name, {});
        return std::nullopt;
      default:
        break;
    }
    std::string text = header_text();
    proto::put_field(out, name, text);
    return text;
  }

  std::mt19937 random_;
};

std::string plain_search(const std::vector<Route>& routes, const DrawnPublish& publish) {
  const auto is_sent = [&publish](const auto& header) {
    return publish.header_texts.contains(header.first) &&
           publish.header_texts.at(header.first) == header.second;
  };
  for (const Route& route : routes) {
    if (route.match_exchange.value_or(publish.exchange) == publish.exchange &&
        std::ranges::all_of(route.match_headers, is_sent) &&
        topic_matches(topic_words(route.match_routing_key.value_or("#")), publish.key))
      return route.name;
  }
  return "";
}

// In `text`, @ stands for the number, and < and > for its row and column in a grid that is 10 wide.
std::string with_route_number(const std::string& text, size_t number) {
  const std::map<char, size_t> values{{'@', number}, {'<', number / 10}, {'>', number % 10}};
  std::string out;
  for (const char c : text) out += values.contains(c) ? std::to_string(values.at(c)) : std::string(1, c);
  return out;
}

// The sorted candidates among 100 routes that differ only in their numbers.
std::vector<size_t> candidate_routes(const std::string& pattern,
                                     const std::map<std::string, std::string>& headers,
                                     const std::string& key) {
  RouteIndex index;
  for (size_t i = 0; i < 100; ++i) {
    Route route;
    route.match_routing_key = with_route_number(pattern, i);
    for (const auto& [name, text] : headers)
      route.match_headers[with_route_number(name, i)] = with_route_number(text, i);
    index.add(route, i);
  }
  Buffer fields;  // the publish has the headers of route 17
  for (const auto& [name, text] : headers)
    proto::put_field(fields, with_route_number(name, 17), with_route_number(text, 17));
  std::vector<size_t> all;
  index.visit_candidates(key, fields, [&all](const std::vector<size_t>& some) {
    all.insert(all.end(), some.begin(), some.end());
  });
  std::ranges::sort(all);
  return all;
}

}  // namespace

TEST_CASE("the index finds the same route as a plain search", "[config][route_index]") {
  const char* const given = std::getenv("BELLHOP_TEST_SEED");
  const auto seed = given != nullptr ? std::stoul(given) : std::random_device()();
  INFO("BELLHOP_TEST_SEED=" << seed);
  RouteDice dice(static_cast<uint32_t>(seed));
  for (int file = 0; file < 100; ++file) {
    const auto config = std::make_shared<Config>();
    for (size_t i = 0, count = dice.below(150); i < count; ++i) config->routes.push_back(dice.route(i));
    const RoutingTable routing(config);
    for (int i = 0; i < 100; ++i) {
      const DrawnPublish publish = dice.publish();
      CAPTURE(file, i, publish.exchange, publish.key);
      REQUIRE(routing.find(publish.exchange, publish.key, publish.header_fields).name ==
              plain_search(config->routes, publish));
    }
  }
}

TEST_CASE("of routes that differ in a word or a header, only one is a candidate", "[config][route_index]") {
  const std::vector<size_t> only{17};
  CHECK(candidate_routes("shop.@.*", {}, "shop.17.3") == only);
  CHECK(candidate_routes("*.@.created", {}, "3.17.created") == only);
  CHECK(candidate_routes("#.@", {}, "shop.eu.17") == only);
  CHECK(candidate_routes("#.a.#.@.#", {}, "a.a.a.17.17.17") == only);
  CHECK(candidate_routes("<.>.#", {}, "1.7") == only);
  CHECK(candidate_routes("#", {{"region", "eu"}, {"tenant", "@"}}, "") == only);
  CHECK(candidate_routes("#", {{"region", "<"}, {"tenant", ">"}}, "") == only);
  CHECK(candidate_routes("#", {{"flag-@", "true"}}, "") == only);
  CHECK(candidate_routes("<.*", {{"tenant", ">"}}, "1.created") == only);
}

TEST_CASE("a key with very many indexed words loses no candidate", "[config][route_index]") {
  std::string key = "shop";
  std::vector<size_t> matching;
  for (size_t i = 0; i < 70; ++i) {
    key += "." + std::to_string(i);
    matching.push_back(i);
    CAPTURE(key);
    REQUIRE(std::ranges::includes(candidate_routes("#.@.#", {}, key), matching));
  }
}

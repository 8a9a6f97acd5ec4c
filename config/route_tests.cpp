#include "config/route_tests.h"

#include "config/load.h"
#include "config/names.h"
#include "config/spelling.h"
#include "config/units.h"

namespace bellhop::config {

namespace {

std::optional<std::string> read_short_string(Section& section, const char* key) {
  const auto value = section.find(key);
  auto text = value ? value->text() : std::nullopt;
  if (text) check_short_string(*value, *text);
  return text;
}

TrialPublish read_trial_publish(const Value& value) {
  TrialPublish out;
  Section section(value);
  if (!section.ok()) return out;
  out.exchange = read_short_string(section, "exchange");
  out.routing_key = read_short_string(section, "routing_key").value_or("");
  out.route = read_short_string(section, "route");
  out.queue = read_short_string(section, "queue");
  section.allow_empty("headers");
  const auto headers = section.find_mapping("headers").named("header names and values");
  for (const auto& [name, item] : headers.value_or(decltype(headers)::value_type())) {
    if (check_short_string(item, name)) out.headers.emplace_back(name, item.text().value_or(""));
  }
  section.read_bytes("size", out.body_bytes, 0);
  const auto has = [&section](const char* key) { return section.find(key) ? 1 : 0; };
  if (has("exchange") + has("route") + has("queue") != 1 || has("routing_key") > has("exchange"))
    value.error("has no clear destination, allowed: one of exchange (with routing_key), route and queue");
  section.finish();
  return out;
}

// In the form in which the outcome is written, so that 60s equals 1m.
std::string read_expected_text(const std::string& key, const Value& value) {
  if (key == "retry") return show_time(value.time_ms(1, UINT32_MAX).value_or(0));
  if (key == "refused") return value.boolean().value_or(false) ? "true" : "false";
  return value.text().value_or("");
}

std::vector<Expectation> read_expectations(const Value& value, const std::string& file) {
  std::vector<Expectation> out;
  Section section(value);
  if (!section.ok()) return out;
  for (const std::string key :
       {"route", "store", "pipeline", "steps", "exchange", "routing_key", "retry", "durability", "refused"}) {
    const auto found = section.find(key);
    if (!found) continue;
    Expectation& expected =
        out.emplace_back(Expectation{key, {}, value.problems().shown(found->place(), file)});
    const bool is_list = key == "steps" || key == "retry";
    if (found->node().kind == YamlNode::Kind::null ? key != "refused"
                                                   : is_list && is_word(found->node().text, "none"))
      continue;
    const auto items = is_list ? found->sequence(key == "steps" ? "steps" : "delays") : std::vector{*found};
    for (const Value& item : items.value_or(std::vector<Value>()))
      expected.values.push_back(read_expected_text(key, item));
  }
  if (value.node().entries.empty())
    value.error("is empty, allowed: at least one key, as in { route: orders }");
  section.finish();
  return out;
}

std::vector<RouteTest> read_cases(std::string_view yaml, const std::string& file, Problems& problems) {
  std::vector<RouteTest> cases;
  YamlNode tree;
  if (!parse_yaml(yaml, tree, problems)) return cases;
  const Value root(tree, tree.place, "", problems);
  const std::string form = "cases, as in - { publish: { exchange: orders }, expect: { route: orders } }";
  if (!root.is_scalar() && tree.items.empty() && tree.entries.empty()) {
    root.error("is empty, allowed: a list of " + form);
    return cases;
  }
  for (const Value& item : root.sequence(form).value_or(std::vector<Value>())) {
    Section section(item);
    if (!section.ok()) continue;
    RouteTest& test = cases.emplace_back();
    section.read("name", test.name);
    const auto publish = section.find("publish"), expect = section.find("expect");
    if (publish) test.publish = read_trial_publish(*publish);
    if (expect) test.expected = read_expectations(*expect, file);
    if (!publish || !expect)
      section.missing(publish ? "expect" : "publish", "is missing, allowed: a case with publish and expect");
    section.finish("x-");
  }
  return cases;
}

}  // namespace

RouteTests load_route_tests(std::string_view yaml, const std::string& name) {
  Problems problems;
  std::vector<RouteTest> cases = read_cases(yaml, name, problems);
  explain_lookalikes(yaml, problems,
                     [&name](std::string_view text, Problems& found) { read_cases(text, name, found); });
  return {std::move(cases), problems.lines(name), problems.warning_lines(name)};
}

}  // namespace bellhop::config

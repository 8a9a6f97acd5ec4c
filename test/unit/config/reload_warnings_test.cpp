#include "config/reload_warnings.h"

#include "test/support/catch.h"
#include "test/unit/config/errors_of.h"

using namespace bellhop::config;

namespace {

Lines warnings_of_reload(const std::string& before, const std::string& after) {
  const auto load = [](const std::string& yaml) {
    Loaded loaded = load_text("broker: { url: amqp://localhost }\n" + yaml, "f");
    CAPTURE(loaded.errors);
    REQUIRE(loaded.errors.empty());
    return std::move(loaded.config);
  };
  return reload_warnings(load(before), load(after));
}

}  // namespace

TEST_CASE("a reload warns of each step with rules that it removes", "[config][reload_warnings]") {
  const std::string only_a = "pipelines: { p: { steps: [a] } }";
  CHECK(
      warnings_of_reload("pipelines: { p: { steps: [a, { name: b, payload: read }] } }", only_a) ==
      Lines{
          "step 'b' was removed from pipeline 'p', so older messages pass it without its rules and cannot be "
          "undone: keep it with `retired: true` until they have finished"});
  CHECK(warnings_of_reload("pipelines: { p: { retry: [1s], steps: [a, b, c] } }", only_a).size() == 2);
  CHECK(warnings_of_reload("pipelines: { p: { steps: [a, b] } }\nqueues: [{ match: p.b, payload: none }]",
                           only_a)
            .size() == 1);
}

TEST_CASE("a reload warns once of a whole pipeline", "[config][reload_warnings]") {
  const Lines warnings = warnings_of_reload("pipelines: { p: { retry: [1s], steps: [a, b] } }", "");
  REQUIRE(warnings.size() == 1);
  CHECK(warnings[0].starts_with("pipeline 'p' was removed"));
}

TEST_CASE("a step may be retired, and then removed, without a warning", "[config][reload_warnings]") {
  const std::string retired = "pipelines: { p: { retry: [1s], steps: [a, { name: b, retired: true }] } }";
  CHECK(warnings_of_reload("pipelines: { p: { retry: [1s], steps: [a, b] } }", retired).empty());
  CHECK(warnings_of_reload(retired, "pipelines: { p: { retry: [1s], steps: [a] } }").empty());
}

TEST_CASE("a step without rules may be removed without a warning", "[config][reload_warnings]") {
  CHECK(
      warnings_of_reload("pipelines: { p: { steps: [a, b] } }", "pipelines: { p: { steps: [a] } }").empty());
  CHECK(warnings_of_reload("pipelines: { p: { steps: [a, b] } }", "").empty());
}

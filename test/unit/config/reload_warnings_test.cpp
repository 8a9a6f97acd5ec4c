#include "config/reload_warnings.h"

#include "test/support/catch.h"
#include "test/unit/config/errors_of.h"

using namespace bellhop::config;

namespace {

Lines warnings_of_reload(const std::string& before, const std::string& after, Lines* notes = nullptr) {
  const auto load = [](const std::string& yaml) {
    Loaded loaded = load_text("broker: { url: amqp://u:p@localhost }\n" + yaml, "f");
    CAPTURE(loaded.errors);
    REQUIRE(loaded.errors.empty());
    return std::move(loaded.config);
  };
  return reload_warnings(load(before), load(after), notes);
}

}  // namespace

TEST_CASE("a reload warns of each step with rules that it removes", "[config][reload_warnings]") {
  const std::string only_a = "pipelines: { p: { steps: [a] } }";
  CHECK(
      warnings_of_reload("pipelines: { p: { steps: [a, { name: b, payload: read }], advance: publish } }",
                         only_a) ==
      Lines{
          "step 'b' was removed from pipeline 'p', so older messages pass it without its rules and cannot be "
          "undone: keep it with `retired: true` until they have finished"});
  CHECK(warnings_of_reload("pipelines: { p: { retry: [1s], steps: [a, b, c], advance: publish } }", only_a)
            .size() == 2);
  CHECK(warnings_of_reload(
            "pipelines: { p: { steps: [a, b], advance: publish } }\nqueues: [{ match: p.b, payload: none }]",
            only_a)
            .size() == 1);
}

TEST_CASE("a reload warns once of a whole pipeline", "[config][reload_warnings]") {
  const Lines warnings =
      warnings_of_reload("pipelines: { p: { retry: [1s], steps: [a, b], advance: publish } }", "");
  REQUIRE(warnings.size() == 1);
  CHECK(warnings[0].starts_with("pipeline 'p' was removed"));
}

TEST_CASE("a step may be retired, and then removed, without a warning", "[config][reload_warnings]") {
  const std::string retired =
      "pipelines: { p: { retry: [1s], steps: [a, { name: b, retired: true }], advance: publish } }";
  CHECK(warnings_of_reload("pipelines: { p: { retry: [1s], steps: [a, b], advance: publish } }", retired)
            .empty());
  CHECK(warnings_of_reload(retired, "pipelines: { p: { retry: [1s], steps: [a] } }").empty());
}

TEST_CASE("a step without rules can strand runs too", "[config][reload_warnings]") {
  CHECK(
      warnings_of_reload("pipelines: { p: { steps: [b] } }", "pipelines: { p: { steps: [c] } }") ==
      Lines{"step 'b' was removed from pipeline 'p', so older runs wait in 'p.b' once its worker stops: keep "
            "it with `retired: true` until they have finished"});
  CHECK(warnings_of_reload("pipelines: { p: { steps: [b] } }", "").size() == 1);
}

TEST_CASE("each change to messages under way is a warning or a note", "[config][reload_warnings]") {
  const auto steps = [](const std::string& list) {
    return "pipelines: { p: { steps: [" + list + "], advance: publish } }";
  };
  const auto store = [](const std::string& keys) { return "stores: { s: { " + keys + " } }"; };
  const std::string directory = "type: filesystem, path: /a";
  struct Change {
    std::string before, after, warning, note;
  };
  for (const auto& [before, after, warning, note] : std::vector<Change>{
           {steps("{ name: a, advance: ack }, b"), steps("b"), "held there, and then parked", ""},
           {steps("{ name: a, queue: q }"), steps("{ name: b, queue: q }"), "'b' has its queue 'q'", ""},
           {steps("{ name: a, undo: true }, b"), steps("a, b"), "undos under way wait in 'p.a.undo'", ""},
           {steps("{ name: a, undo: true }, b"), steps("b"), "step 'a' was removed", ""},
           {steps("{ name: a, retired: true }, b"), steps("b"), "", "after it was retired"},
           {steps("{ name: a, advance: ack }"), steps("{ name: a, advance: reply }"), "fails each attempt",
            ""},
           {steps("{ name: a, advance: reply }"), steps("{ name: a, advance: ack }"), "replies no longer",
            ""},
           {steps("a"), steps("{ name: a, advance: ack }"), "", "now has advance: ack"},
           {steps("{ name: a, retry: [1s, 1m, 1m] }"), steps("{ name: a, retry: [1s] }"), "",
            "'bellhop.wait.1m.p.a'"},
           {"queues: [{ match: m.*, retry: [5s] }]", "", "", "'bellhop.wait.5s.m.*'"},
           {"queues: [{ match: m.a, retry: [5s] }]", "queues: [{ match: m.*, retry: [5s] }]", "", ""},
           {steps("a"), steps("new, a"), "", ""},
           {steps("a, { name: b, advance: ack }"), steps("a"), "pass it without its rules", ""},
           {"spool: {}", "spool: { path: /b }", "the spool in '/var/lib/bellhop/spool'", ""},
           {store(directory), "stores: { renamed: { " + directory + " } }", "", ""},
           {store(directory), "", "store 's' was removed", ""},
           {store(directory), store("type: filesystem, path: /b"), "moved from '/a' to '/b'", ""},
           {store("type: s3, bucket: abc"), store("type: s3, bucket: abc, prefix: x/"), "has moved", ""},
           {store("type: s3, bucket: abc"), store("type: s3, bucket: abc, endpoint: 'http://h'"), "", ""},
           {store(directory), store(directory + ", retention: 7d"), "for 7d instead of for ever", ""},
           {store(directory + ", retention: 30d"), store(directory + ", retention: 7d"), "instead of 30d",
            ""},
           {store(directory + ", retention: 7d"), store(directory + ", retention: never"), "", ""}}) {
    Lines notes;
    const Lines warnings = warnings_of_reload(before, after, &notes);
    const auto says = [](const Lines& lines, const std::string& words) {
      return words.empty() ? lines.empty() : lines.size() == 1 && lines[0].contains(words);
    };
    INFO(before << " -> " << after << "\n" << listed(warnings) << "\n" << listed(notes));
    CHECK(says(warnings, warning));
    CHECK(says(notes, note));
  }
}

// The keys `advance` and `queue`: what the loader refuses, the plans that follow, and what a reload warns of.
#include "config/reload_warnings.h"
#include "config/routing_table.h"
#include "test/support/catch.h"
#include "test/unit/config/errors_of.h"

using namespace bellhop::config;

namespace {

Loaded good(const std::string& yaml) {
  Loaded loaded = load_text("broker: { url: amqp://localhost }\n" + yaml, "f");
  CAPTURE(loaded.errors);
  REQUIRE(loaded.errors.empty());
  return loaded;
}

RoutingTable table_of(const std::string& yaml) {
  return RoutingTable(std::make_shared<const Config>(good(yaml).config));
}

std::string modes_of(const RoutingTable& table, const std::string& queue) {
  const auto plan = table.plan_for_queue(queue);
  REQUIRE(plan->has_rule);
  return std::string(show_advance(plan->advance)) + " " + show_payload_mode(plan->payload);
}

// Without its line and column.
std::string only_error(const std::string& yaml) {
  const Lines errors = errors_after_broker(yaml);
  CAPTURE(yaml, errors);
  REQUIRE(errors.size() == 1);
  return errors[0].substr(errors[0].find(' ') + 1);
}

bool has(const std::string& text, const std::string& part) {
  UNSCOPED_INFO(text);
  return text.contains(part);
}

std::string with_steps(const std::string& steps) {
  return "pipelines: { p: { steps: [" + steps + "], advance: publish } }\n";
}

}  // namespace

TEST_CASE("a step has its own advance, else its pipeline's, and an undo is acknowledged",
          "[config][advance]") {
  const RoutingTable table = table_of(R"(
pipelines:
  p:
    advance: ack
    undo: true
    steps: [a, { name: b, payload: none }, { name: c, advance: reply }, { name: d, advance: publish }, e]
)");
  CHECK(modes_of(table, "p.a") == "ack read");
  CHECK(modes_of(table, "p.b") == "ack none");
  CHECK(modes_of(table, "p.c") == "reply change");
  CHECK(modes_of(table, "p.d") == "publish change");
  CHECK(modes_of(table, "p.a.undo") == "ack read");
  CHECK(modes_of(table, "p.b.undo") == "ack none");
  CHECK(modes_of(table, "p.c.undo") == "ack read");
  CHECK(modes_of(table, "p.d.undo") == "publish read");
}

TEST_CASE("the error for a missing advance names the steps, and teaches each choice in a line",
          "[config][advance]") {
  const Lines errors =
      errors_after_broker("pipelines: { p: { steps: [a, { name: b, advance: ack }, c, d] } }");
  REQUIRE(errors.size() == 4);
  CHECK(errors[0].starts_with("f:2:26: pipelines.p.steps: steps 'a', 'c' need `advance`"));
  CHECK(errors[1].starts_with("  advance: ack "));
  CHECK(errors[2].starts_with("  advance: reply "));
  CHECK(errors[3].starts_with("  advance: publish "));
}

TEST_CASE("every step needs advance, but a last step only if a caller waits", "[config][advance]") {
  const auto errors_of = [](const std::string& keys) {
    return errors_after_broker("pipelines: { p: { " + keys + " } }");
  };
  for (const char* keys : {"steps: [a]", "steps: [{ name: a, advance: reply }, b]",
                           "advance: ack, steps: [a, b]", "result: reply, advance: publish, steps: [a]"})
    CHECK(errors_of(keys).empty());
  for (const char* keys :
       {"steps: [a, b]", "steps: [a, { name: b, advance: ack }]", "result: reply, steps: [a]",
        "steps: [{ name: a, retired: true }, b]", "steps: [a, { name: b, retired: true }]",
        "result: reply, steps: [{ name: z, advance: ack }, a]"})
    CHECK(has(errors_of(keys).at(0), "step 'a' needs `advance`"));
  // A wrong value is not also reported as a missing key.
  CHECK(errors_of("advance: nack, steps: [a, b]").size() == 1);
  CHECK(errors_of("steps: [{ name: a, advance: nack }, b]").size() == 1);
}

TEST_CASE("a payload mode that does not go with advance is refused, wherever it comes from",
          "[config][advance]") {
  CHECK(only_error(with_steps("{ name: a, advance: ack, payload: change }")) ==
        "pipelines.p.steps[0]: payload: change does not go with advance: ack, which sends the input on, "
        "allowed: payload: read or none on the step, or another advance");
  CHECK(
      has(only_error(with_steps("{ name: a, advance: reply, payload: read }")), "allowed: payload: change"));
  CHECK(has(only_error("pipelines: { p: { payload: none, steps: [{ name: a, advance: ack }, { name: b, "
                       "advance: reply }] } }"),
            "steps[1]: the pipeline's payload: none does not go with advance: reply"));
  CHECK(has(only_error("pipelines: { p: { advance: ack, payload: change, steps: [a] } }"),
            "the pipeline's payload: change does not go with the pipeline's advance: ack"));
  const std::string replies = with_steps("{ name: a, advance: reply, queue: old }");
  CHECK(has(only_error(replies + "queues: [{ match: '#', payload: read }]"),
            "queues[0].payload: 'read' applies to step 'a' of pipeline 'p'"));
  good(replies + "queues: [{ match: old, retry: [1s] }, { match: '#', payload: read }]");
  good(
      "pipelines: { p: { payload: none, steps: [{ name: a, advance: reply, payload: change }] } }\n"
      "queues: [{ match: '#', payload: read }]");
}

TEST_CASE("advance and queue are refused where they do not belong", "[config][advance]") {
  CHECK(has(only_error("queues: [{ match: q, advance: ack }]"), "queues[0].advance"));
  CHECK(has(only_error("pipelines: { p: { queue: q, steps: [a] } }"), "pipelines.p.queue"));
  CHECK(has(only_error(with_steps("{ name: a, advance: nack }")), "publish, ack, reply"));
}

TEST_CASE("a step is found by its queue, and P.step is then no step's", "[config][step_queue]") {
  const RoutingTable table = table_of(R"(
pipelines:
  old: { steps: [other] }
  p:
    declare: true
    advance: publish
    steps: [{ name: a, queue: old.scans, advance: ack, undo: true }, { name: b, queue: plain }, c]
queues: [{ match: old.scans, retry: [1s] }]
)");
  const auto plan = table.plan_for_queue("old.scans");
  CHECK(plan->pipeline == "p");
  CHECK(plan->step == "a");
  CHECK(plan->queue == "old.scans");
  CHECK(plan->is_existing_queue);
  CHECK_FALSE(plan->is_declared_with_dead_letters);
  CHECK(plan->retry_ms == std::vector<uint32_t>{1000});
  CHECK(*table.step_of(*plan).step == "a");
  CHECK(table.step_of_queue("p.a").step == nullptr);

  REQUIRE(plan->without_slip != nullptr);
  CHECK(plan->without_slip->pipeline.empty());
  CHECK(plan->without_slip->advance == Advance::publish);
  CHECK(plan->without_slip->retry_ms == plan->retry_ms);
  CHECK(table.plan_for_queue("plain")->without_slip == nullptr);

  const auto undo = table.plan_for_queue("p.a.undo");
  CHECK(undo->is_undo_step);
  CHECK_FALSE(undo->is_existing_queue);
  CHECK(undo->is_declared_with_dead_letters);
  CHECK(undo->retry_ms == plan->retry_ms);
}

TEST_CASE("a step's queue is nothing else", "[config][step_queue]") {
  CHECK(
      only_error(with_steps("{ name: a, queue: q }, { name: b, queue: q }")) ==
      "pipelines.p.steps[1].queue: 'q' is also the queue of step 'a' of pipeline 'p', allowed: a queue that "
      "only this step has");
  const auto with_queue = [](const std::string& queue) {
    return "pipelines:\n  first: { steps: [{ name: x, queue: taken }] }\n"
           "  p: { steps: [{ name: a, retry: [1s], queue: '" +
           queue + "' }, b], advance: publish }\n  last: { undo: true, steps: [y, z], advance: publish }";
  };
  for (const char* queue : {"taken", "p.b", "last.z", "last.y.undo", "last.failed"})
    CHECK(has(only_error(with_queue(queue)), "is also the"));
  for (const char* queue : {"q.dlq", "q.parked", "bellhop.wait.1s.q", "bellhop.runs", "amq.gen-1"})
    CHECK(has(only_error(with_queue(queue)), "is reserved"));
  CHECK(has(only_error(with_queue("")), "is empty"));
  CHECK(has(only_error(with_queue(std::string(240, 'q'))), "(bellhop.wait.1s.QUEUE) of 256 bytes"));
  for (const std::string& queue : Lines{"p.a", "first.x", std::string(239, 'q')}) good(with_queue(queue));
}

TEST_CASE("a shared step name is no concern where bellhop itself hops to it", "[config][advance]") {
  const auto warnings = [](const std::string& one, const std::string& other) {
    return good("pipelines: { p: { steps: [" + one + ", s], advance: publish }, q: { steps: [" + other +
                ", s], advance: publish } }")
        .warnings.size();
  };
  CHECK(warnings("{ name: a, advance: ack }", "{ name: b, advance: reply }") == 0);
  CHECK(warnings("a", "{ name: b, advance: reply }") == 1);
  CHECK(warnings("{ name: a, advance: ack }", "b") == 1);
  CHECK(warnings("{ name: a, advance: ack }", "b, { name: c, advance: ack, retired: true }") == 1);
}

TEST_CASE("a reload warns of a step that goes back to publish, or moves", "[config][reload_warnings]") {
  const auto warnings = [](const std::string& before, const std::string& after) {
    return reload_warnings(good(with_steps(before)).config, good(with_steps(after)).config);
  };
  CHECK(has(warnings("{ name: a, advance: ack }", "a").at(0),
            "step 'a' of pipeline 'p' no longer has advance: ack"));
  CHECK(has(warnings("a", "{ name: a, queue: q }").at(0), "has moved from queue 'p.a' to 'q'"));
  CHECK(has(warnings("{ name: a, queue: q }, b", "b").at(0), "step 'a' was removed"));
  CHECK(warnings("a", "{ name: a, advance: ack, queue: p.a }").empty());
}

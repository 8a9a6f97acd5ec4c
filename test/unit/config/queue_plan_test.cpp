// `queues`, and the keys of steps and pipelines: from the file to the plan of a queue.
#include "config/queue_plan.h"

#include "config/queue_names.h"
#include "config/routing_table.h"
#include "config/units.h"
#include "test/support/catch.h"
#include "test/unit/config/errors_of.h"

using namespace bellhop::config;

namespace {

std::shared_ptr<const Config> config_with(const std::string& yaml) {
  Loaded loaded = load_text("broker: { url: amqp://localhost }\n" + yaml, "f");
  CAPTURE(loaded.errors);
  REQUIRE(loaded.errors.empty());
  return std::make_shared<const Config>(std::move(loaded.config));
}

// The payload mode and the delays, or "no rule".
std::string rule_of(const RoutingTable& table, const std::string& queue) {
  const auto plan = table.plan_for_queue(queue);
  if (plan == nullptr || !plan->has_rule) return "no rule";
  std::string text = show_payload_mode(plan->payload);
  for (const uint32_t delay_ms : plan->retry_ms) text += " " + show_time(delay_ms);
  return text;
}

const std::string shop = R"(
pipelines:
  shop:
    advance: publish
    retry: [10s, 1m]
    steps:
      - { name: validate, payload: read, retry: [] }
      - { name: reserve, payload: none, undo: true }
      - { name: charge, undo: true, retry: [1h] }
      - dispatch
  plain: { steps: [one] }
)";

}  // namespace

TEST_CASE("a step has its own keys, else its pipeline's", "[config][queue_plan]") {
  const RoutingTable table(config_with(shop));
  CHECK(rule_of(table, "shop.validate") == "read");
  CHECK(rule_of(table, "shop.reserve") == "none 10s 1m");
  CHECK(rule_of(table, "shop.charge") == "change 1h");
  CHECK(rule_of(table, "shop.dispatch") == "change 10s 1m");
  CHECK(rule_of(table, "plain.one") == "no rule");
  CHECK(table.plan_for_queue("elsewhere") == nullptr);
  const auto dispatch = table.plan_for_queue("shop.dispatch");
  CHECK(dispatch->pipeline == "shop");
  CHECK(dispatch->step == "dispatch");
  CHECK(dispatch->queue == "shop.dispatch");
  CHECK(dispatch->may_start_undo);
  CHECK_FALSE(dispatch->is_undo_step);
  CHECK(dispatch->delay_after(1) == 10000U);
  CHECK(dispatch->delay_after(2) == 60000U);
  CHECK_FALSE(dispatch->delay_after(3));
  CHECK_FALSE(dispatch->delay_after(0));
}

TEST_CASE("one key on one step gives every step of the pipeline a rule", "[config][queue_plan]") {
  const RoutingTable table(config_with("pipelines: { p: { steps: [{ name: a, advance: publish }, b] } }"));
  CHECK(rule_of(table, "p.b") == "change");
  CHECK_FALSE(table.plan_for_queue("p.b")->may_start_undo);
  const RoutingTable named(config_with("pipelines: { p: { steps: [{ name: a }] } }"));
  CHECK(rule_of(named, "p.a") == "no rule");
}

TEST_CASE("an undo step has its step's retry, and never changes the payload", "[config][queue_plan]") {
  const RoutingTable table(config_with(shop));
  CHECK(rule_of(table, "shop.reserve.undo") == "none 10s 1m");
  CHECK(rule_of(table, "shop.charge.undo") == "read 1h");
  CHECK(rule_of(table, "shop.validate.undo") == "no rule");
  const auto undo = table.plan_for_queue("shop.charge.undo");
  CHECK(undo->step == "charge.undo");
  CHECK(undo->is_undo_step);
  CHECK_FALSE(undo->may_start_undo);
  CHECK(*table.step_of(*undo).step == "charge.undo");
  CHECK(table.only_pipeline_with("failed") == table.pipeline("shop"));
}

TEST_CASE("a pipeline's payload and undo are its steps' defaults", "[config][queue_plan]") {
  const auto config = config_with(
      "pipelines: { p: { payload: none, undo: true, steps: [a, { name: b, undo: false, payload: change }, "
      "c], advance: publish "
      "} }");
  CHECK(config->pipelines[0].undo_steps == Lines{"a.undo", "c.undo"});
  const RoutingTable table(config);
  CHECK(rule_of(table, "p.a") == "none");
  CHECK(rule_of(table, "p.b") == "change");
}

TEST_CASE("the first match of queues wins", "[config][queue_plan]") {
  const RoutingTable table(config_with(R"(queues:
  - { match: mail.urgent }
  - { match: "mail.*", retry: [1s, 30s] }
  - { match: "#", payload: none }
)"));
  CHECK(table.has_queue_plans());
  CHECK(rule_of(table, "mail.urgent") == "no rule");
  CHECK(rule_of(table, "mail.out") == "change 1s 30s");
  CHECK(rule_of(table, "mail.out.eu") == "none");
}

TEST_CASE("queues fills in what a pipeline leaves out, key by key", "[config][queue_plan]") {
  const RoutingTable table(config_with(shop + "queues: [{ match: '*.*', retry: [5s], payload: none }]"));
  CHECK(rule_of(table, "shop.validate") == "read");
  CHECK(rule_of(table, "shop.charge") == "none 1h");
  CHECK(rule_of(table, "shop.charge.undo") == "none 1h");
  CHECK(rule_of(table, "plain.one") == "none 5s");
}

TEST_CASE("queues never matches where failed messages are kept", "[config][queue_plan]") {
  const RoutingTable table(config_with(shop + "queues: [{ match: '#', retry: [5s] }]"));
  for (const char* queue : {"q.dlq", "q.parked", "bellhop.parked", "bellhop.wait.5s.q", "shop.failed",
                            "shop.charge.undo.dlq", "amq.rabbitmq.reply-to", ""})
    CHECK(rule_of(table, queue) == "no rule");
  CHECK(rule_of(table, "plain.failed") == "change 5s");
}

TEST_CASE("a queue whose name allows no retries says why", "[config][queue_plan]") {
  const RoutingTable table(config_with("queues: [{ match: '#', retry: [5s] }]"));
  const std::string longest(255 - std::string("bellhop.wait.5s.").size(), 'q');
  CHECK(rule_of(table, longest) == "change 5s");
  for (const std::string& queue : {longest + "q", std::string("amq.gen-x")}) {
    CHECK(rule_of(table, queue) == "change");
    CHECK_FALSE(table.plan_for_queue(queue)->no_retry_reason.empty());
  }
  CHECK(dead_letter_queue_of(std::string(251, 'q')).size() == 255);
  CHECK(dead_letter_queue_of(std::string(252, 'q')) == "bellhop.parked");
}

TEST_CASE("a delivery from a pipeline's exchange keeps its queue's rule", "[config][queue_plan]") {
  const RoutingTable table(config_with(shop + "queues: [{ match: spy, retry: [5s] }]"));
  const auto plan = table.plan_for_delivery(table.plan_for_queue("spy"), "shop");
  CHECK(plan->pipeline == "shop");
  CHECK(plan->retry_ms == std::vector<uint32_t>{5000});
}

TEST_CASE("the named queues are steps, undo steps and matches without wildcards", "[config][queue_plan]") {
  Lines queues;
  for (const QueuePlan& plan : plans_of_named_queues(*config_with(
           shop +
           "queues: [{ match: 'm.*', retry: [1s] }, { match: a, retry: [1s] }, { match: shop.charge }]")))
    queues.push_back(plan.queue);
  CHECK(queues == Lines{"shop.validate", "shop.reserve", "shop.charge", "shop.dispatch", "shop.reserve.undo",
                        "shop.charge.undo", "a"});
}

TEST_CASE("wrong rules are told by key", "[config][queue_plan]") {
  CHECK(errors_after_broker("queues:\n- { retry: 5s }\n- { match: a, retry: [0, 50d], payload: all }\n") ==
        Lines{"f:3:3: queues[0].match: is missing, allowed: a queue's name, with topic wildcards",
              "f:3:12: queues[0].retry: is a single value, but must be a list of delays, as in [1s, 30s, 5m]",
              "f:4:23: queues[1].retry[0]: '0' is out of range, allowed: 1ms to 49d",
              "f:4:26: queues[1].retry[1]: '50d' is out of range, allowed: 1ms to 49d",
              "f:4:41: queues[1].payload: 'all' is not known, allowed: change, read, none"});
  CHECK(errors_after_broker("pipelines: { p: { steps: [{ undo: true }, b] } }") ==
        Lines{"f:2:27: pipelines.p.steps[0].name: is missing, allowed: the step's name"});
  std::string many = "queues: [{ match: a, retry: [1s";
  for (int i = 0; i < 100; ++i) many += ", 1s";
  CHECK(errors_after_broker(many + "] }]") ==
        Lines{"f:2:29: queues[0].retry: has 101 delays, allowed: at most 100"});
}

TEST_CASE("delays must end before a store removes the payload", "[config][queue_plan]") {
  const std::string stores =
      "stores: { a: { type: filesystem, path: /a, retention: 1h }, b: { type: memory } }\n"
      "claim_check: { store: b }\n";
  CHECK(errors_after_broker(stores + "queues: [{ match: q, retry: [30m, 29m] }]").empty());
  CHECK(errors_after_broker(stores +
                            "pipelines: { p: { retry: [30m, 30m], steps: [a, b], advance: publish } }") ==
        Lines{"f:4:26: pipelines.p.retry: waits 1h in all, and store 'a' removes payloads after 1h, allowed: "
              "delays whose sum is below the retention"});
  CHECK(
      errors_after_broker(stores + "consume: { stores: [b] }\nqueues: [{ match: q, retry: [2h] }]").empty());
}

TEST_CASE("failed and .undo are reserved only in a pipeline with undo", "[config][queue_plan]") {
  const RoutingTable table(
      config_with("pipelines: { p: { retry: [1s], steps: [a, a.undo, failed], advance: publish } }"));
  CHECK(rule_of(table, "p.a.undo") == "change 1s");
  CHECK(rule_of(table, "p.failed") == "change 1s");
  CHECK(table.pipeline("p")->undo_step_of("a") == nullptr);
  const Lines errors =
      errors_after_broker("pipelines: { p: { steps: [{ name: a, undo: true }, b.undo, failed] } }");
  REQUIRE(errors.size() == 2);
  CHECK(errors[1] ==
        "f:2:60: pipelines.p.steps[2]: 'failed' is reserved in a pipeline with undo, allowed: a name other "
        "than "
        "failed that does not end in .undo");
}

TEST_CASE("a name must leave room for those of its wait queues", "[config][queue_plan]") {
  const std::string step(255 - std::string("bellhop.wait.30s.p.").size(), 's');
  CHECK(errors_after_broker("pipelines: { p: { retry: [30s], steps: [" + step + ", b], advance: publish } }")
            .empty());
  CHECK(errors_after_broker("pipelines: { p: { retry: [30s], undo: true, steps: [" + step +
                            ", b], advance: publish } }") ==
        Lines{"f:2:53: pipelines.p.steps[0]: makes a queue name (bellhop.wait.30s.QUEUE) of 260 bytes, "
              "allowed: at most 255"});
  CHECK(errors_after_broker("queues: [{ retry: [30s], match: qqq" + step + " }]").size() == 1);
}

TEST_CASE("keys without effect are warned of", "[config][queue_plan]") {
  const Lines warnings = load_text(R"(broker: { url: amqp://localhost }
pipelines: { p: { steps: [a, { name: b, undo: true }], advance: publish } }
queues: [{ match: "m.*" }, { match: m.a }, { match: q.dlq }]
)",
                                   "f")
                             .warnings;
  CHECK(warnings ==
        Lines{"f:2:47: pipelines.p.steps[1].undo: has no effect on the last step: only the steps "
              "before a failed one are undone",
              "f:3:37: queues[1].match: has no effect: the first match wins, and 'm.*' comes before it",
              "f:3:53: queues[2].match: has no effect: `queues` never applies to a dead-letter, "
              "parked, wait or failed queue"});
}

TEST_CASE("on_crash and timeout are the step's, else the pipeline's, else those of queues",
          "[config][queue_plan]") {
  const RoutingTable table(config_with(R"(
pipelines:
  p:
    timeout: 5m
    on_crash: requeue
    advance: publish
    steps: [{ name: a, undo: true, timeout: 30s }, { name: b, timeout: off, on_crash: retry }, c]
  q: { steps: [d] }
queues: [{ match: "*.*", timeout: 1h, on_crash: requeue }, { match: jobs, retry: [1s] }]
)"));
  const auto options_of = [&table](const char* queue) {
    const auto plan = table.plan_for_queue(queue);
    return std::pair(plan->timeout_ms, plan->on_crash);
  };
  CHECK(options_of("p.a") == std::pair(30000U, OnCrash::requeue));
  CHECK(options_of("p.a.undo") == std::pair(30000U, OnCrash::requeue));
  CHECK(options_of("p.b") == std::pair(0U, OnCrash::retry));
  CHECK(options_of("p.c") == std::pair(300000U, OnCrash::requeue));
  CHECK(options_of("q.d") == std::pair(3600000U, OnCrash::requeue));
  CHECK(options_of("jobs") == std::pair(0U, OnCrash::retry));
}

TEST_CASE("a timeout alone is a rule", "[config][queue_plan]") {
  const RoutingTable table(config_with("queues: [{ match: a, timeout: 7d }, { match: b, timeout: OFF }]"));
  CHECK(rule_of(table, "a") == "change");
  CHECK(table.plan_for_queue("a")->timeout_ms == 7 * 86400000U);
  CHECK(table.plan_for_queue("b")->timeout_ms == 0);
}

TEST_CASE("wrong keys for failing workers are told with what is allowed", "[config][queue_plan]") {
  CHECK(errors_after_broker("queues: [{ match: a, timeout: 8d, on_crash: drop }]\nkept_queues: stream") ==
        Lines{"f:2:31: queues[0].timeout: '8d' is out of range, allowed: 1ms to 7d, or off",
              "f:2:45: queues[0].on_crash: 'drop' is not known, allowed: retry, requeue",
              "f:3:14: kept_queues: 'stream' is not known, allowed: classic, quorum"});
  for (const char* yaml :
       {"queues: [{ match: a, timeout: 0s }]", "queues: [{ match: a, timeout: [1s] }]",
        "queues: [{ match: a, retired: true }]", "pipelines: { p: { retired: true, steps: [a] } }"})
    CHECK(errors_after_broker(yaml).size() == 1);
}

TEST_CASE("kept queues are classic unless the file says quorum", "[config][queue_plan]") {
  CHECK(config_with("")->kept_queues == KeptQueues::classic);
  CHECK(config_with("kept_queues: quorum")->kept_queues == KeptQueues::quorum);
}

TEST_CASE("a retired step keeps its queue, rules and undo", "[config][queue_plan]") {
  const auto config = config_with(
      "pipelines: { p: { retry: [1s], steps: [{ name: a, retired: true, payload: none, undo: true }, "
      "{ name: b, retired: false }, { name: c, retired: true }], advance: publish } }");
  CHECK(config->pipelines[0].steps == Lines{"a", "b", "c"});
  CHECK(config->pipelines[0].active_steps() == Lines{"b"});
  const RoutingTable table(config);
  CHECK(rule_of(table, "p.a") == "none 1s");
  CHECK(rule_of(table, "p.a.undo") == "none 1s");
  CHECK(rule_of(table, "p.c") == "change 1s");
  CHECK(plans_of_named_queues(*config).size() == 4);
}

TEST_CASE("a pipeline needs a step that is not retired", "[config][queue_plan]") {
  CHECK(errors_after_broker("pipelines: { p: { steps: [{ name: a, retired: true }] } }") ==
        Lines{"f:2:26: pipelines.p.steps: has only retired steps, allowed: at least one step without "
              "`retired: true`"});
}

TEST_CASE("plain_results comes from the step, or else from the queue's entry", "[config]") {
  const RoutingTable table(config_with(R"(
pipelines:
  p: { advance: publish, steps: [{ name: a, plain_results: false }, { name: b, undo: true }, c] }
queues:
  - { match: other, retry: [1s] }
  - { match: "#", plain_results: true }
)"));
  for (const char* queue : {"p.b", "redact"}) CHECK(table.plan_for_queue(queue)->has_plain_results);
  for (const char* queue : {"p.a", "p.b.undo", "other"})
    CHECK_FALSE(table.plan_for_queue(queue)->has_plain_results);
}

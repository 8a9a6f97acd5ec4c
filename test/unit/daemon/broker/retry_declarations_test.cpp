#include <algorithm>

#include "config/topic.h"
#include "daemon/broker/declarations.h"
#include "test/support/catch.h"

using namespace bellhop;

namespace {

std::vector<std::string> declared_texts(const std::vector<Declaration>& all) {
  std::vector<std::string> texts;
  texts.reserve(all.size());
  for (const Declaration& each : all) texts.push_back(each.text());
  return texts;
}

config::Pipeline pipeline_with_undo() {
  config::Pipeline pipeline{"p", {"a", "b"}, true};
  pipeline.step_options = {{std::vector<uint32_t>{1000}, {}}, {}};
  pipeline.undo_steps = {"a.undo"};
  return pipeline;
}

}  // namespace

TEST_CASE("retries need a way back, one wait queue for each distinct delay, and a dead-letter queue",
          "[declarations]") {
  const std::vector<Declaration> all = retry_declarations("q", {90000, 500, 90000}, {});
  CHECK(declared_texts(all) ==
        std::vector<std::string>{
            "exchange bellhop.return.q", "binding of queue q to exchange bellhop.return.q",
            "exchange bellhop.wait.500ms.q", "queue bellhop.wait.500ms.q",
            "binding of queue bellhop.wait.500ms.q to exchange bellhop.wait.500ms.q",
            "exchange bellhop.wait.90s.q", "queue bellhop.wait.90s.q",
            "binding of queue bellhop.wait.90s.q to exchange bellhop.wait.90s.q", "queue q.dlq"});
  CHECK(all[0].type == "fanout");
  CHECK(all[2].type == "fanout");
  CHECK(all[3].arguments == decltype(Declaration::arguments){{"x-queue-type", "quorum"},
                                                             {"x-delivery-limit", int64_t{INT32_MAX}},
                                                             {"x-message-ttl", int64_t{500}},
                                                             {"x-dead-letter-exchange", "bellhop.return.q"},
                                                             {"x-dead-letter-strategy", "at-least-once"},
                                                             {"x-overflow", "reject-publish"}});
  CHECK(retry_declarations("q", {}, {}).empty());
}

TEST_CASE("a declared pipeline brings its retries and its undo along, each once", "[declarations]") {
  const config::QueueRule rule{"p.b", config::topic_words("p.b"), {std::vector<uint32_t>{2000}, {}}};
  const auto texts = declared_texts(declarations_of(pipeline_with_undo(), {rule}));
  for (const char* wanted : {"queue bellhop.wait.1s.p.a", "queue bellhop.wait.1s.p.a.undo",
                             "queue bellhop.wait.2s.p.b", "queue p.a.dlq", "queue p.a.undo.dlq",
                             "exchange acemq.dlx", "binding of queue p.a.undo to exchange p with key a.undo",
                             "binding of queue p.failed to exchange p with key failed"})
    CHECK(std::ranges::count(texts, wanted) == 1);
}

TEST_CASE("an undo's declarations leave the pipeline's exchange alone", "[declarations]") {
  for (const Declaration& each : undo_declarations(pipeline_with_undo(), false, {})) {
    CHECK(each.name != "p");
    CHECK(each.exchange != "p");
  }
  CHECK(std::ranges::count(declared_texts(undo_declarations(pipeline_with_undo(), false, {})),
                           "queue p.failed") == 1);
  CHECK(undo_declarations({"p", {"a"}}, true, {}).empty());
}

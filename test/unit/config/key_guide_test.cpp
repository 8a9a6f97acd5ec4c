// The errors that say where a key belongs, or show what its value looks like.
#include "config/key_guide.h"

#include <utility>

#include "test/support/catch.h"
#include "test/unit/config/errors_of.h"

using namespace bellhop::config;

namespace {

// "KEY -> SECTION" for each error about indentation.
Lines misindented_keys(const std::string& yaml) {
  const std::string between = ": is indented too little. The key belongs under ";
  Lines found;
  for (const std::string& error : errors_of(yaml)) {
    const size_t key_at = error.find(' ') + 1, key_end = error.find(between);
    if (key_end == std::string::npos) continue;
    const size_t section_at = key_end + between.size();
    found.push_back(error.substr(key_at, key_end - key_at) + " -> " +
                    error.substr(section_at, error.find(',', section_at) - section_at));
  }
  return found;
}

}  // namespace

TEST_CASE("a key that is indented too little is told its section", "[config]") {
  const std::string store = "stores:\n  a.b:\n    type: filesystem\n";
  const std::pair<std::string, Lines> rows[] = {
      {"broker:\nurl: amqp://a\n", {"url -> broker"}},
      {"broker:\n  url: amqp://a\nusername: u\npassword: p\n", {"username -> broker", "password -> broker"}},
      {"broker:\n  url: amqps://a\n  tls:\n  ca: /x\n", {"broker.ca -> broker.tls"}},
      {"stores:\nclaims:\n  type: memory\n", {"claims -> stores"}},
      {store + "  path: /x\n", {"stores.path -> stores.a.b"}},
      {store + "path: /x\n", {"path -> stores.a.b"}},
      {store + "  encrypt:\n    recipients: []\n", {"stores.encrypt -> stores.a.b"}},
      {store + "    encrypt:\n    recipients: []\n", {"stores.a.b.recipients -> stores.a.b.encrypt"}},
      {"stores:\n  a:\n  type: s3\n  bucket: b\n", {"stores.type -> stores.a", "stores.bucket -> stores.a"}},
      {"listen:\n- tcp: 1\n- unix: /x\nmode: '0660'\n", {"mode -> listen[1]"}},
      {"pipelines:\n  p:\n    steps:\n      - name: a\n  retry: [1s]\n", {"pipelines.retry -> pipelines.p"}},
      {"pipelines:\n  p:\n    steps:\n    - name: a\n    queue: q\n",
       {"pipelines.p.queue -> pipelines.p.steps[0]"}},
      {"routes:\n- name: a\n  match:\n  exchange: e\n", {"routes[0].exchange -> routes[0].match"}},
      {"routes:\n- name: a\n  claim_check:\n  threshold: 1\n",
       {"routes[0].threshold -> routes[0].claim_check"}},
      {"claim_check:\n  threshold: 1\nstore: a\n", {"store -> claim_check"}}};
  for (const auto& [yaml, keys] : rows) {
    INFO(yaml);
    CHECK(misindented_keys(yaml) == keys);
  }
}

TEST_CASE("indentation is not blamed where it explains nothing", "[config]") {
  for (const char* yaml : {"broker:\n  url: amqp://a\nurl: amqp://b\n",                // it has one
                           "broker:\n  url: amqp://a\nlevel: info\n",                  // another section's
                           "broker:\n  url: amqp://a\nservice: s\nusername: u\n",      // not next to it
                           "{ broker: { url: amqp://a }, username: u }",               // in braces
                           "stores:\n  a:\n    type: s3\n  path:\n    type: s3\n"}) {  // a store's name
    INFO(yaml);
    CHECK_FALSE(errors_of(yaml).empty());
    CHECK(misindented_keys(yaml).empty());
  }
}

TEST_CASE("a line that lines up with no other is explained", "[config]") {
  for (const char* yaml : {"stores:\n  a:\n    type: filesystem\n   path: /x\n",
                           "listen:\n  - unix: /x\n  - unix: /y\n  mode: '0660'\n"}) {
    const Lines errors = errors_of(yaml);
    REQUIRE(errors.size() == 1);
    CHECK_THAT(errors[0], Catch::Matchers::StartsWith("f:4:") &&
                              ContainsSubstring("is indented too little or too much"));
  }
}

TEST_CASE("encrypt: true is shown what encryption needs", "[config]") {
  const Lines errors = errors_after_broker("stores: { a: { type: memory, encrypt: true } }");
  REQUIRE(errors.size() == 1);
  CHECK_THAT(errors[0],
             ContainsSubstring("`encrypt: { recipients: [age1...] }`") && ContainsSubstring("keygen"));
}

TEST_CASE("a file's path in place of a key is told how to read that file", "[config]") {
  for (const std::string keys : {"recipients: [/etc/hunter2.pub]", "recipients: [hunter2.txt]",
                                 "recipients: /etc/hunter2.pub", "identities: [./hunter2]"}) {
    const Lines errors = errors_after_broker("stores: { a: { type: memory, encrypt: { " + keys + " } } }");
    REQUIRE(errors.size() == 1);
    CHECK_THAT(errors[0], ContainsSubstring("\"${file:PATH}\"") && !ContainsSubstring("hunter2"));
  }
  for (const std::string key : {"ssh-ed25519 AA/A", "age1...", "age1short"}) {
    const Lines errors =
        errors_after_broker("stores: { a: { type: memory, encrypt: { recipients: [" + key + "] } } }");
    REQUIRE(errors.size() == 1);
    CHECK_THAT(errors[0], !ContainsSubstring("path"));
  }
}

TEST_CASE("an example is found whatever the names and numbers in a path", "[config]") {
  CHECK(example_of("routes[12].match") == ", as in `match: { exchange: orders }`");
  CHECK(example_of("pipelines.orders.v2.steps") == ", as in `steps: [check, ship]`");
  CHECK(example_of("pipelines.steps") == ", as in `orders: { advance: ack, steps: [check, ship] }`");
  CHECK(example_of("pipelines.p.steps[3]") == ", as in `- { name: check, advance: ack }`");
  CHECK(example_of("stores.a.region").empty());
}

// The retries of an object store, without sockets and without a real clock.
#include "test/support/catch.h"
#include "test/unit/daemon/claims/remote/fake_service.h"

using namespace bellhop;

namespace {

struct ClientRig {
  std::shared_ptr<RemoteCall> start(bool is_undo = false) {
    auto call = std::make_shared<RemoteCall>();
    call->is_undo = is_undo;
    call->done = [this](RemoteAnswer answer) { results.push_back(std::move(answer)); };
    client.start(call);
    return call;
  }
  void answer(long status, const std::string& code = "", const std::string& retry_after = "") {
    REQUIRE(!network->running.empty());
    RemoteAnswer given;
    given.status = status;
    given.sent_all = true;
    given.retry_after = retry_after;
    if (!code.empty()) given.body = "<Error><Code>" + code + "</Code></Error>";
    network->running.front()->answer(given);
  }

  std::vector<RemoteAnswer> results;
  std::unique_ptr<S3Dialect> dialect = fake::dialect();
  std::shared_ptr<fake::Tokens> tokens = std::make_shared<fake::Tokens>();
  fake::Network* network = new fake::Network;
  RemoteClient client{std::unique_ptr<RemoteTransport>(network),
                      *dialect,
                      tokens,
                      {.retries = 3, .timeout_ms = 30000, .outage_ms = 60000}};
};

}  // namespace

TEST_CASE_METHOD(ClientRig,
                 "a transient failure is retried with doubling pauses until the retries are used up",
                 "[remote]") {
  const auto call = start();
  for (const uint64_t pause_ms : {100u, 200u, 400u}) {
    answer(400, "SlowDown");
    CHECK(network->running.empty());
    const uint64_t waited_ms = network->ring();
    CHECK(waited_ms >= pause_ms / 2);
    CHECK(waited_ms <= pause_ms);
  }
  CHECK(results.empty());
  answer(503);
  REQUIRE(results.size() == 1);
  CHECK(results[0].status == 503);
  CHECK(call->may_have_been_done);
  CHECK_FALSE(network->alarm_at_ms);
}

TEST_CASE_METHOD(ClientRig, "calls that wait out an outage share one minute, until a write succeeds",
                 "[remote]") {
  const auto write = [this] {
    const auto call = std::make_shared<RemoteCall>();
    call->work = Work::write;
    call->on_outage = [](const RemoteAnswer&) {};
    call->done = [this](RemoteAnswer given) { results.push_back(std::move(given)); };
    results.clear();
    client.start(call);
  };
  const auto fails_after_ms = [&] {
    uint64_t waited_ms = 0;
    write();
    for (answer(503); results.empty(); answer(503)) waited_ms += network->ring();
    return waited_ms;
  };
  const uint64_t first_ms = fails_after_ms();
  CHECK(first_ms >= 60000);
  CHECK(first_ms <= 62000);
  CHECK(fails_after_ms() <= 700);
  SECTION("a write succeeds") {
    write();
    answer(200);
  }
  SECTION("or nothing is tried for a minute") {
    client.after(60001, [] {});
    network->ring();
  }
  CHECK(fails_after_ms() >= 60000);
}

TEST_CASE_METHOD(ClientRig, "Retry-After lengthens the pause", "[remote]") {
  start();
  answer(429, "", "7");
  CHECK(network->ring() == 7000);
  answer(200);
  CHECK(results.at(0).ok());
}

TEST_CASE_METHOD(ClientRig, "a missing object and a lasting refusal are not retried", "[remote]") {
  start();
  answer(404, "NoSuchKey");
  start();
  answer(404, "NoSuchBucket");
  CHECK(outcome_of(results.at(0)) == RemoteOutcome::missing);
  CHECK(outcome_of(results.at(1)) == RemoteOutcome::denied);
  CHECK(network->attempts == 2);
}

TEST_CASE_METHOD(ClientRig, "only a success is doubted, and then retried unless the caller wants to look",
                 "[remote]") {
  const auto call = start();
  int doubted = 0;
  call->doubt = [&doubted](const RemoteAnswer&) { return "doubt " + std::to_string(++doubted); };
  answer(503);
  network->ring();
  answer(200);
  network->ring();
  call->asks_in_doubt = true;
  answer(200);
  CHECK(results.at(0).doubt == "doubt 2");
}

TEST_CASE_METHOD(ClientRig, "progress starts the count of attempts anew", "[remote]") {
  const auto call = start();
  for (int round = 0; round < 10; ++round) {
    call->has_progressed = true;
    answer(500);
    network->ring();
  }
  CHECK(results.empty());
  CHECK(network->attempts == 11);
}

TEST_CASE_METHOD(ClientRig, "refused credentials are renewed once, without a pause", "[remote]") {
  start();
  answer(400, "ExpiredToken");
  CHECK(network->running.at(0)->token == 2);
  answer(403);
  CHECK(results.at(0).status == 403);
}

TEST_CASE_METHOD(ClientRig, "each request waits its own time for credentials, and fails with the reason",
                 "[remote]") {
  tokens->current = nullptr;
  start();
  while (network->now_ms() < 20000) network->ring();
  start();
  while (results.empty()) network->ring();
  CHECK(network->now_ms() == 30000);
  REQUIRE(results.size() == 1);
  CHECK(words_of(results[0]) == tokens->why);
  CHECK(network->attempts == 0);

  tokens->current = std::make_shared<fake::Token>(2);
  tokens->changed();
  answer(200);
  CHECK(results.at(1).ok());
  CHECK_FALSE(network->alarm_at_ms);
}

TEST_CASE_METHOD(ClientRig, "a source of credentials that hangs is waited for no longer", "[remote]") {
  tokens->current = nullptr;
  tokens->coming = true;
  tokens->why.clear();
  start();
  while (results.empty()) network->ring();
  CHECK(network->now_ms() == 30000);
  CHECK(words_of(results[0]) == "no credentials: their source has not answered within the store's timeout");
}

TEST_CASE_METHOD(ClientRig, "a request of one attempt ends when the source of credentials fails",
                 "[remote]") {
  tokens->current = nullptr;
  tokens->coming = true;
  start()->once = true;
  network->ring();
  CHECK(results.empty());
  tokens->coming = false;
  tokens->changed();
  CHECK(words_of(results.at(0)) == tokens->why);
}

TEST_CASE_METHOD(ClientRig, "a stalled attempt is ended and retried", "[remote]") {
  start();
  network->running.at(0)->stalled = true;
  network->ring();
  CHECK(network->running.empty());
  network->ring();
  answer(200);
  CHECK(results.at(0).ok());
}

TEST_CASE_METHOD(ClientRig, "a store that ends cancels its calls and waits only for undos", "[remote]") {
  start();
  answer(503);
  start();
  start(true);
  bool is_quiet = false;
  client.finish(1000, [&is_quiet] { is_quiet = true; });
  CHECK(network->running.size() == 1);
  CHECK_FALSE(is_quiet);
  answer(204);
  CHECK(is_quiet);
  CHECK(results.size() == 1);
}

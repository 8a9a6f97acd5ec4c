// Copies into a bucket whose link breaks, or is thin.
#include "daemon/claims/digest.h"
#include "daemon/claims/memory/memory_store.h"
#include "daemon/claims/object_copy.h"
#include "daemon/claims/remote/remote_store.h"
#include "test/unit/daemon/claims/remote/fake_service.h"
#include "test/unit/daemon/claims/store_fixture.h"

using namespace bellhop;

namespace {

// Its link breaks for a while, once it has a given number of parts. Runs on the store's thread.
struct BrokenBucket {
  RemoteAnswer serve(const RemoteRequest& request, uint64_t now_ms) {
    RemoteAnswer answer;
    if (request.method == "PUT" && stored_parts == parts_before_break && now_ms < break_ms) {
      answer.code = CURLE_COULDNT_CONNECT;
      return answer;
    }
    answer.status = 200;
    if (request.method == "PUT") {
      Buffer body(request.body->size_bytes());
      if (request.body->read(0, body.data(), body.size())) answer.etag = bellhop::to_hex(md5_of(body));
      stored_parts++;
    } else if (request.method == "DELETE") {
      answer.status = 204;
    } else {
      answer.body =
          request.url.ends_with("?uploads=") ? "<UploadId>7</UploadId>" : "<CompleteMultipartUploadResult/>";
    }
    return answer;
  }
  size_t parts_before_break;
  uint64_t break_ms;
  std::atomic<size_t> stored_parts = 0;
};

}  // namespace

TEST_CASE("a background copy keeps its stored parts through a break of up to an hour", "[remote]") {
  const auto [in_background, parts_before_break, break_minutes, outlasts] =
      GENERATE(table<bool, size_t, uint64_t, bool>(
          {{true, 1, 50, true}, {true, 1, 70, false}, {true, 0, 5, false}, {false, 1, 5, false}}));
  BrokenBucket bucket{parts_before_break, break_minutes * 60000};
  const std::shared_ptr<RemoteCore> core(new RemoteCore{"archive", fake::dialect()});
  core->loop = std::move(CurlLoop::open().value());
  auto owned = std::make_unique<fake::Network>();
  fake::Network& network = *owned;
  network.on_send = [&bucket, &network, loop = core->loop.get()] {
    loop->post([&bucket, &network] {
      if (network.running.empty()) return;
      const RemoteAnswer answer = bucket.serve(network.running.front()->request, network.now_ms());
      network.running.front()->answer(answer);
      while (network.running.empty() && network.alarm_at_ms) network.ring();
    });
  };
  core->client = std::make_unique<RemoteClient>(std::move(owned), *core->dialect,
                                                std::make_shared<fake::Tokens>(), Patience{.retries = 2});
  RemoteStore target(core, proto::KeyRule::issued);
  MemoryStore source("local");
  const Claim claim = put_payload(source, Buffer(size_t{9} << 20, 'a')).value();

  const auto executor = std::make_shared<TestExecutor>();
  const ExecutorCloser closer(*executor);
  std::optional<CopyResult> result;
  std::string outage;
  const auto watch = std::make_shared<BackgroundWatch>();
  watch->on_outage = [&outage](const std::string& reason) { outage = reason; };
  ObjectCopy copy(
      source, target, claim.key, {claim.size_bytes, claim.xxh128}, executor,
      [&result](CopyResult made) { result = std::move(made); }, in_background ? watch : nullptr);
  executor->run_until([&result] { return result.has_value(); });

  CHECK(result->key.empty() != outlasts);
  CHECK(bucket.stored_parts == (outlasts ? 2 : parts_before_break));
  CHECK(outage.empty() != (in_background && parts_before_break != 0));
}

TEST_CASE("large copies take turns on a thin link only in the background", "[remote]") {
  const bool in_background = GENERATE(true, false);
  BrokenBucket bucket{0, 0};
  std::atomic<size_t> at_once = 0;
  std::function<void()> serve;
  const auto executor = std::make_shared<TestExecutor>();
  const std::shared_ptr<RemoteCore> core(new RemoteCore{"archive", fake::dialect()});
  core->loop = std::move(CurlLoop::open().value());
  auto owned = std::make_unique<fake::Network>();
  fake::Network& network = *owned;
  // The bucket answers nothing until both uploads want the link.
  serve = [&bucket, &network, &at_once, &serve, &store = *core,
           owner = static_cast<Executor*>(executor.get())] {
    if (at_once == 0 && store.client->calls_of(owner, Work::write) < 2) return store.loop->post(serve);
    if (at_once == 0) at_once = network.running.size();
    network.running.front()->answer(bucket.serve(network.running.front()->request, 0));
  };
  network.on_send = [&serve, loop = core->loop.get()] { loop->post(serve); };
  core->client = std::make_unique<RemoteClient>(std::move(owned), *core->dialect,
                                                std::make_shared<fake::Tokens>(), Patience{});
  core->client->presume_thin_link();
  RemoteStore target(core, proto::KeyRule::issued);
  MemoryStore source("local");
  const Claim claim = put_payload(source, Buffer(300000, 'a')).value();

  const ExecutorCloser closer(*executor);
  size_t ended = 0;
  std::array<std::optional<ObjectCopy>, 2> copies;
  for (auto& copy : copies) {
    copy.emplace(
        source, target, claim.key, Expected{claim.size_bytes, claim.xxh128}, executor,
        [&ended](const CopyResult&) { ended++; },
        in_background ? std::make_shared<BackgroundWatch>() : nullptr);
  }
  executor->run_until([&ended] { return ended == 2; });

  CHECK(bucket.stored_parts == 2);
  CHECK(at_once == (in_background ? 1 : 2));
}

TEST_CASE("a background copy fails if its source silently differs from what was verified", "[remote]") {
  MemoryStore source("local"), target("archive");
  const Claim claim = put_payload(source, Buffer(1000, 'a')).value();
  const auto executor = std::make_shared<TestExecutor>();
  const ExecutorCloser closer(*executor);
  const auto wanted = std::make_shared<FetchWatch>();
  std::shared_ptr<LocalObject> object;
  source.fetch(claim.key, {}, wanted, executor, [&object](const FetchResult& got) { object = got.object; });
  executor->run_until([&object] { return object != nullptr; });
  REQUIRE(object->in_memory() != nullptr);

  std::optional<CopyResult> result;
  const ObjectCopy copy(
      source, target, claim.key, {claim.size_bytes, claim.xxh128}, executor,
      [&result](CopyResult made) { result = std::move(made); }, std::make_shared<BackgroundWatch>());
  const_cast<Buffer&>(*object->in_memory())[500] = 'b';  // this store has verified it within the call
  executor->run_until([&result] { return result.has_value(); });
  CHECK(result->key.empty());
  CHECK_THAT(result->failure.reason, ContainsSubstring("changed"));
}

// Uploads whose stored size is only bounded when they begin.
#include "daemon/claims/digest.h"
#include "daemon/claims/remote/remote_store.h"
#include "proto/base64.h"
#include "test/unit/daemon/claims/remote/fake_service.h"
#include "test/unit/daemon/claims/store_fixture.h"

using namespace bellhop;

namespace {

constexpr size_t mebibyte = size_t{1} << 20;

// Keeps what it is sent. Runs on the store's thread.
struct FakeBucket {
  RemoteAnswer serve(const RemoteRequest& request) {
    RemoteAnswer answer;
    answer.status = 200;
    Buffer body(request.body ? request.body->size_bytes() : 0);
    if (!body.empty() && request.body->read(0, body.data(), body.size()).value() != body.size())
      answer.status = 400;
    if (request.method == "PUT") {
      const Buffer md5 = md5_of(body);
      if (request.headers.at(0) != "content-md5: " + proto::padded_base64(md5)) answer.status = 400;
      answer.etag = bellhop::to_hex(md5);
      put_sizes.push_back(body.size());
      put(object, body);
    } else {
      answer.body =
          request.url.ends_with("?uploads=") ? "<UploadId>7</UploadId>" : "<CompleteMultipartUploadResult/>";
    }
    return answer;
  }
  std::vector<size_t> put_sizes;
  Buffer object;
};

Result<Claim> put_bounded(StoreBackend& store, const Buffer& payload, uint64_t stored_bytes_max) {
  const auto executor = std::make_shared<TestExecutor>();
  const auto upload = store.begin(std::make_unique<PayloadEncoder>(std::nullopt, stored_bytes_max), executor);
  if (!payload.empty()) upload->write(payload, [](size_t) {});
  std::optional<Result<Claim>> result;
  upload->finish([&result](Result<Claim> claim) { result = std::move(claim); });
  executor->run_until([&result] { return result.has_value(); });
  return *result;
}

}  // namespace

TEST_CASE("an object that is smaller than its bound ends with its last byte", "[remote]") {
  struct Case {
    size_t bytes, bound;
    std::vector<size_t> put_sizes;
  };
  for (const Case& each :
       {Case{0, 100, {0}}, Case{1000, 2 * mebibyte, {1000}}, Case{1000, 100 * mebibyte, {1000}},
        Case{5 * mebibyte, 100 * mebibyte, {5 * mebibyte}},
        Case{5 * mebibyte + 5, 100 * mebibyte, {5 * mebibyte, 5}}}) {
    INFO(each.bytes << " of at most " << each.bound);
    FakeBucket bucket;
    const std::shared_ptr<RemoteCore> core(new RemoteCore{"archive", fake::dialect()});
    core->loop = std::move(CurlLoop::open().value());
    auto network = std::make_unique<fake::Network>();
    network->on_send = [&bucket, loop = core->loop.get(), &running = network->running] {
      loop->post([&bucket, &running] { running.front()->answer(bucket.serve(running.front()->request)); });
    };
    core->client = std::make_unique<RemoteClient>(std::move(network), *core->dialect,
                                                  std::make_shared<fake::Tokens>(), Patience{});
    RemoteStore store(core, proto::KeyRule::issued);

    Buffer payload(each.bytes, 'a');
    if (!payload.empty()) payload.back() = 'z';
    const auto claim = put_bounded(store, payload, each.bound);
    REQUIRE(claim);
    CHECK(claim.value().size_bytes == each.bytes);
    CHECK(bucket.put_sizes == each.put_sizes);
    CHECK((bucket.object == payload));
  }
}

TEST_CASE("a slow part is repeated only if its ETag cannot change", "[remote]") {
  const bool has_kms = GENERATE(false, true);
  FakeBucket bucket;
  const std::shared_ptr<RemoteCore> core(new RemoteCore{"archive", fake::dialect()});
  core->loop = std::move(CurlLoop::open().value());
  auto owned = std::make_unique<fake::Network>();
  fake::Network& network = *owned;
  const auto answer_slowly = [&bucket, &network, has_kms] {
    if (network.running.empty()) return;
    if (!bucket.put_sizes.empty()) network.pass(20000);
    RemoteAnswer answer = bucket.serve(network.running.front()->request);
    if (has_kms) {
      answer.etag = "opaque";
      answer.extensions["x-amz-server-side-encryption"] = "aws:kms";
    }
    network.running.front()->answer(answer);
  };
  network.on_send = [loop = core->loop.get(), answer_slowly] { loop->post(answer_slowly); };
  core->client = std::make_unique<RemoteClient>(std::move(owned), *core->dialect,
                                                std::make_shared<fake::Tokens>(), Patience{});
  RemoteStore store(core, proto::KeyRule::issued);

  REQUIRE(put_bounded(store, Buffer(5 * mebibyte + 5, 'a'), 100 * mebibyte));
  CHECK(network.attempts == (has_kms ? 4U : 5U));  // the beginning, two parts and the slow completion
}

TEST_CASE("a file that is smaller than its bound has its last block", "[remote]") {
  const TemporaryDirectory directory;
  config::FilesystemStore files;
  files.path = directory.path();
  const auto store = start_store("claims", files);
  const Buffer payload = random_bytes(300'000);
  const auto claim = put_bounded(*store.value(), payload, 10 * mebibyte);
  REQUIRE(claim);
  const FetchResult fetched =
      fetch(*store.value(), claim.value().key, {payload.size(), claim.value().xxh128});
  REQUIRE(fetched.object);
  CHECK((*fetched.object->in_memory() == payload));
}

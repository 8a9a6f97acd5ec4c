#include "daemon/claims/object_copy.h"

#include "daemon/claims/memory/memory_store.h"
#include "test/unit/daemon/claims/store_fixture.h"

namespace bellhop {
namespace {

CopyResult copy_of(ClaimStore& store, const std::string& key, const Expected& expected) {
  const auto executor = std::make_shared<TestExecutor>();
  const ExecutorCloser closer(*executor);
  std::optional<CopyResult> result;
  const auto copy =
      store.copy(key, expected, store, executor, [&result](CopyResult made) { result = std::move(made); });
  executor->run_until([&result] { return result.has_value(); });
  return *result;
}

ObjectLook stat_of(ClaimStore& store, const std::string& key) {
  const auto executor = std::make_shared<TestExecutor>();
  const ExecutorCloser closer(*executor);
  std::optional<ObjectLook> result;
  store.stat(key, executor, [&result](ObjectLook look) { result = std::move(look); });
  executor->run_until([&result] { return result.has_value(); });
  return *result;
}

TEST_CASE("a copy has the same bytes under a new key", "[object_copy]") {
  const TemporaryDirectory directory;
  const auto store = open_store(directory.path());
  const Buffer payload = random_bytes(GENERATE(size_t{0}, size_t{1} << 20, (size_t{3} << 20) + 1));
  const Claim claim = put_payload(*store, payload).value();
  const CopyResult made = copy_of(*store, claim.key, {claim.size_bytes, claim.xxh128});
  REQUIRE(proto::is_issued_key(made.key));
  CHECK(directory.names() == std::set<std::string>{marker_name, claim.key, made.key});
  CHECK(made.key != claim.key);
  CHECK((file_bytes(directory.file(made.key)) == payload));
  CHECK(stat_of(*store, made.key).size_bytes == payload.size());
}

TEST_CASE("a copy and a stat fail as a fetch does", "[object_copy]") {
  MemoryStore store("scratch");
  const Claim claim = put_payload(store, random_bytes(10)).value();
  CHECK(stat_of(store, claim.key).written_at_s > 0);
  CHECK(copy_of(store, claim.key, {10, std::string(32, '0')}).failure.kind == FetchFailure::Kind::corrupt);
  CHECK(copy_of(store, "../key", {10, {}}).failure.kind == FetchFailure::Kind::not_issued);
  CHECK(stat_of(store, "../key").kind == ObjectLook::Kind::missing);
  store.remove(claim.key);
  CHECK(copy_of(store, claim.key, {10, {}}).failure.kind == FetchFailure::Kind::missing);
  CHECK(stat_of(store, claim.key).kind == ObjectLook::Kind::missing);
  CHECK(store.object_count() == 0);
}

TEST_CASE("a copy that is dropped at any step leaves no object", "[object_copy]") {
  MemoryStore store("scratch");
  const Claim claim = put_payload(store, random_bytes(10)).value();
  bool is_done = false;
  for (size_t steps = 0; !is_done; ++steps) {
    const auto executor = std::make_shared<TestExecutor>();
    const ExecutorCloser closer(*executor);
    auto copy =
        store.copy(claim.key, {10, {}}, store, executor, [&is_done](const CopyResult&) { is_done = true; });
    size_t step = 0;
    executor->run_until([&] { return step++ == steps; });
    copy.reset();
    executor->close();
    CHECK(store.object_count() == (is_done ? 2 : 1));
  }
}

}  // namespace
}  // namespace bellhop

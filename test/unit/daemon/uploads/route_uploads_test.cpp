// The stories of forwarding (spool/stories/) cover the rest of RouteUploads.
#include "daemon/uploads/route_uploads.h"

#include <deque>

#include "daemon/claims/memory/memory_store.h"
#include "daemon/spool/disk/lane_name.h"
#include "test/unit/daemon/spool/spool_folder_fixture.h"

namespace bellhop::test {

namespace {

// A memory store answers on its caller's thread.
struct UploadTasks final : Executor {
  void post(PostedTask task) override { waiting.push_back(std::move(task)); }
  void run() {
    for (; !waiting.empty(); waiting.pop_front()) waiting.front()();
  }

  std::deque<PostedTask> waiting;
};

}  // namespace

TEST_CASE("the messages behind a set-aside payload do not wait for the next upload", "[spool][uploads]") {
  const TestFolder folder;
  const auto spool = folder.open();
  std::vector<SpooledPublish> messages{publish("lost"), publish("small"), publish("large")};
  for (SpooledPublish& each : messages) each.route = "files";
  messages[0].local = messages[2].local = {"claims", "missing", 1, "0"};
  messages[2].local->bytes = uint64_t{16} << 20;
  REQUIRE(append(spool->lane("/"), messages));

  auto config = std::make_shared<config::Config>();
  config->spool = folder.config;
  Snapshot snapshot;
  snapshot.config = config;
  snapshot.stores = std::make_unique<Stores>(
      std::vector<std::shared_ptr<ClaimStore>>{std::make_shared<MemoryStore>("claims")}, "");
  MemoryStore local("local", proto::KeyRule::any);
  const auto tasks = std::make_shared<UploadTasks>();
  RouteUploads::Shared shared{local, "/spool", tasks};
  // Another route has the store's one upload in parts, so the large payload has to wait.
  const QuotaShare other_upload(shared.stores.try_emplace("claims", config->limits).first->second.multiparts,
                                1);
  RouteUploads uploads(spool->lane(LaneName{LaneName::Kind::uploads, "/", "files"}.text()), shared);

  REQUIRE(uploads.advance(snapshot));
  CHECK(bodies(*spool, "/").empty());
  tasks->run();
  REQUIRE(uploads.advance(snapshot));
  CHECK(bodies(*spool, "/") == std::vector<std::string>{"small"});
}

}  // namespace bellhop::test

#include "daemon/spool/disk/spool_files.h"

#include <fstream>
#include <set>

#include "daemon/spool/disk/lane_name.h"
#include "test/unit/daemon/spool/spool_folder_fixture.h"

using namespace bellhop;
using namespace bellhop::test;
using Texts = std::vector<std::string>;

namespace {

std::set<std::string> names(const std::string& folder) {
  std::set<std::string> out;
  for (const auto& entry : std::filesystem::directory_iterator(folder)) {
    const std::string name = entry.path().filename();
    if (!name.ends_with("-wal")) out.insert(name);
  }
  return out;
}

void run_sql(const std::string& path, const char* sql) {
  Database::Trouble trouble{};
  auto database = Database::open(path, trouble);
  REQUIRE(database.ok());
  database.value()->run(sql);
  REQUIRE(database.value()->outcome().ok());
}

}  // namespace

TEST_CASE("a set of numbers keeps ranges", "[spool]") {
  IdSet set;
  CHECK(set.insert(5));
  CHECK(set.insert(7));
  CHECK(set.insert(6));
  CHECK_FALSE(set.insert(6));
  CHECK(set.insert(4));
  CHECK(set.insert(9));
  CHECK(set.size() == 5);
  CHECK(set.ranges() == 2);
  for (const uint64_t there : std::initializer_list<uint64_t>{4, 5, 6, 7, 9}) CHECK(set.contains(there));
  for (const uint64_t absent : std::initializer_list<uint64_t>{3, 8, 10}) CHECK_FALSE(set.contains(absent));
}

TEST_CASE("several files are one spool, and an older one goes when it is empty", "[spool]") {
  const TestFolder folder;
  {
    REQUIRE(append(folder.open()->lane("/"), {publish("one"), publish("two")}));
  }
  // As after a failed flush: a second file, whose numbers go on.
  std::filesystem::copy_file(folder.config.path + "/messages-1.db", folder.config.path + "/messages-2.db");
  run_sql(folder.config.path + "/messages-2.db",
          "UPDATE log SET id = id + 2; UPDATE message SET id = id + 2;"
          "UPDATE state SET next_id = 5");
  const auto spool = folder.open();
  DiskLane& lane = spool->lane("/");
  REQUIRE(append(lane, {publish("three")}));
  CHECK(bodies(*spool, "/") == Texts{"one", "two", "one", "two", "three"});
  CHECK(spool->state().vhosts[0].waiting == 5);
  lane.remove_forwarded({1, 4});
  lane.set_aside(2, SetAside::no_exchange, "404");
  CHECK(SpoolAdmin(*spool).retry({}).value() == 1);
  CHECK(bodies(*spool, "/") == Texts{"one", "three", "two"});
  lane.remove_forwarded({7});
  CHECK(bodies(*spool, "/") == Texts{"one", "three"});
  CHECK(names(folder.config.path) == std::set<std::string>{"lock", "messages-2.db"});
}

TEST_CASE("a lane's reads leave damaged messages out, and set them aside", "[spool]") {
  const TestFolder folder;
  {
    REQUIRE(append(folder.open()->lane("/"), {publish("a"), publish("b"), publish("c"), publish("d")}));
  }
  run_sql(folder.config.path + "/messages-1.db", "UPDATE message SET body = x'00' WHERE id != 3");
  const auto spool = folder.open();
  DiskLane& lane = spool->lane("/");
  uint64_t revision = lane.counts.revision();

  // The first two pages have only a damaged message each.
  const auto page = lane.read_waiting(0, 1, 1000);
  REQUIRE(page.value().size() == 1);
  CHECK(page.value()[0].id == 3);
  CHECK(lane.counts.set_aside() == 2);
  CHECK(lane.counts.revision() > revision);

  revision = lane.counts.revision();
  const auto these = lane.read_these({4, 3}, 1000);
  REQUIRE(these.value().size() == 2);
  CHECK_FALSE(these.value()[0]);
  CHECK(these.value()[1]);
  CHECK(lane.counts.waiting() == 1);
  CHECK(lane.counts.revision() > revision);
  CHECK(spool->state().damaged_messages == 3);

  // The broker may confirm a copy that was sent before the damage.
  lane.remove_forwarded({4});
  CHECK(bodies(*spool, "/") == Texts{"c"});
  CHECK(spool->state().damaged_messages == 2);
}

TEST_CASE("an upload queue moves no message that was damaged during its upload", "[spool]") {
  const TestFolder folder;
  SpooledPublish claim = publish("claim");
  claim.route = "files";
  claim.local = LocalPayload{"store", "key", 100, "hash"};
  {
    REQUIRE(append(folder.open()->lane("/"), {claim, claim}));
  }
  run_sql(folder.config.path + "/messages-1.db", "UPDATE message SET exchange = 'other' WHERE id = 1");
  const auto spool = folder.open();
  DiskLane& queue = spool->lane(LaneName{LaneName::Kind::uploads, "/", "files"}.text());
  const auto moved = queue.move_to_lane([](uint64_t id, SpooledPublish& uploaded) {
    uploaded = publish("uploaded " + std::to_string(id));
    return true;
  });
  CHECK(moved.value().ids == std::vector<uint64_t>{2});
  CHECK(bodies(*spool, "/") == Texts{"uploaded 2"});
  CHECK(spool->state().damaged_messages == 1);
}

TEST_CASE("a damaged file is set aside whole, and the spool goes on", "[spool]") {
  const TestFolder folder;
  {
    REQUIRE(append(folder.open()->lane("/"), {publish("one")}));
  }
  std::ofstream(folder.config.path + "/messages-1.db", std::ios::binary) << std::string(8192, 'x');
  const auto spool = folder.open();
  CHECK(names(folder.config.path) == std::set<std::string>{"lock", "messages-1.db.damaged", "messages-2.db"});
  REQUIRE(append(spool->lane("/"), {publish("two")}));
  CHECK(bodies(*spool, "/") == Texts{"two"});
}

TEST_CASE("a spool of a newer version is left alone", "[spool]") {
  const TestFolder folder;
  folder.open();
  const std::string path = folder.config.path + "/messages-1.db";
  run_sql(path, "PRAGMA user_version = 3");
  const auto refused = DiskSpool::open(folder.config);
  REQUIRE_FALSE(refused);
  CHECK(refused.error() == "spool " + path +
                               ": is of a newer version of bellhop (its version 3, this bellhop knows 2); "
                               "let that one empty it, or set another spool.path");
}

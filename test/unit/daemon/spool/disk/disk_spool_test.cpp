#include "daemon/spool/disk/disk_spool.h"

#include <thread>

#include "test/support/topology.h"
#include "test/unit/daemon/spool/spool_folder_fixture.h"

using namespace bellhop;
using namespace bellhop::test;
using Texts = std::vector<std::string>;

TEST_CASE("what was appended is there again after a restart, in its order", "[spool]") {
  const TestFolder folder;
  {
    const auto spool = folder.open();
    SpoolLane& lane = spool->lane("/");
    CHECK_FALSE(lane.is_in_use());
    REQUIRE(append(lane, {publish("one"), publish("two")}));
    REQUIRE(append(lane, {publish("three")}));
    REQUIRE(append(spool->lane("other"), {publish("elsewhere")}));
    CHECK(lane.is_in_use());
  }
  const auto spool = folder.open();
  CHECK(spool->lane("/").is_in_use());
  CHECK(bodies(*spool, "/") == Texts{"one", "two", "three"});
  CHECK(bodies(*spool, "other") == Texts{"elsewhere"});

  const auto read = spool->lane("/").read_waiting(0, 1, 1);
  REQUIRE(read.ok());
  REQUIRE(read.value().size() == 1);
  const SpooledPublish& first = read.value()[0].publish;
  CHECK(first.exchange == "orders");
  CHECK(first.routing_key == "key");
  CHECK(first.header == publish("one").header);
}

TEST_CASE("what the broker has is gone, and an empty lane is not in use", "[spool]") {
  const TestFolder folder;
  auto spool = folder.open();
  DiskLane& lane = spool->lane("/");
  REQUIRE(append(lane, {publish("one"), publish("two")}));
  const auto waiting = lane.read_waiting(0, 10, 1000).value();
  lane.remove_forwarded({waiting[0].id});
  CHECK(bodies(*spool, "/") == Texts{"two"});
  CHECK(lane.is_in_use());
  lane.remove_forwarded({waiting[1].id, waiting[1].id});
  CHECK(bodies(*spool, "/").empty());
  CHECK_FALSE(lane.is_in_use());
  CHECK(spool->state().bytes == 0);
  CHECK(spool->state().vhosts[0].forwarded == 2);

  spool.reset();
  spool = folder.open();
  CHECK(bodies(*spool, "/").empty());
  REQUIRE(append(spool->lane("/"), {publish("three")}));
  CHECK(spool->lane("/").read_waiting(0, 1, 1).value()[0].id > waiting[1].id);
}

TEST_CASE("guests have half of the spool, also after a restart, and never its last tenth", "[spool]") {
  constexpr uint64_t kb = 1000;
  TestFolder folder;
  folder.config.max_bytes = 1000 * kb;
  auto spool = folder.open();
  REQUIRE(append(spool->guest_lane("/"), {publish(std::string(300 * kb, 'g'))}));
  REQUIRE(append(spool->guest_lane("other"), {publish(std::string(100 * kb, 'g'))}));
  REQUIRE(append(spool->lane("/"), {publish(std::string(300 * kb, 'o'))}));
  if (GENERATE(false, true)) {
    spool.reset();
    spool = folder.open();
  }
  CHECK(spool->has_room_for_guests(90 * kb));
  CHECK_FALSE(spool->has_room_for_guests(110 * kb));
  SECTION("other messages take the rest") {
    REQUIRE(append(spool->lane("other"), {publish(std::string(150 * kb, 'o'))}));
    CHECK(spool->has_room_for_guests(40 * kb));
    CHECK_FALSE(spool->has_room_for_guests(60 * kb));
  }
  SECTION("guests that leave make room at once, whatever else waits") {
    DiskLane& guests = spool->guest_lane("/");
    guests.remove_forwarded({guests.read_waiting(0, 1, 1).value()[0].id});
    REQUIRE(guests.read_waiting(0, 1, 1).value().empty());
    CHECK(spool->has_room_for_guests(390 * kb));
    CHECK_FALSE(spool->has_room_for_guests(410 * kb));
    spool.reset();
    CHECK(folder.open()->has_room_for_guests(390 * kb));
  }
}

TEST_CASE("guests keep only their own lane in use, but count for their virtual host", "[spool]") {
  const TestFolder folder;
  auto spool = folder.open();
  REQUIRE(append(spool->guest_lane("/"), {publish("guest")}));
  if (GENERATE(false, true)) {
    spool.reset();
    spool = folder.open();
  }
  CHECK((spool->guest_lane("/").is_in_use() && !spool->lane("/").is_in_use()));
  CHECK((!spool->lane("/").counts.is_empty() && spool->lane("other").counts.is_empty()));
  const SpoolState state = spool->state();
  REQUIRE(state.vhosts.size() == 1);
  CHECK((state.vhosts[0].vhost == "/" && state.vhosts[0].waiting == 1 && state.uploads.empty()));

  REQUIRE(append(spool->lane("other"), {publish("order")}));
  CHECK_FALSE(spool->guest_lane("other").counts.is_empty());
}

TEST_CASE("a lane's name says what it is for", "[spool]") {
  using enum LaneName::Kind;
  const auto [kind, route, text] = GENERATE(table<LaneName::Kind, std::string, std::string>(
      {{routes, "", "shop"}, {uploads, "guests", "\1guests\1shop"}, {guests, "", "\1\2guests\1shop"}}));
  CHECK(LaneName{kind, "shop", route}.text() == text);
  const LaneName read = LaneName::of(text);
  CHECK((read.kind == kind && read.vhost == "shop" && read.route == route));
}

TEST_CASE("a batch that does not fit is refused whole", "[spool]") {
  TestFolder folder;
  folder.config.max_bytes = 1000;
  const auto spool = folder.open();
  SpoolLane& lane = spool->lane("/");
  const auto refused = append(lane, {publish("small"), publish(std::string(1000, 'x'))});
  REQUIRE_FALSE(refused);
  CHECK(refused.error() == "the spool is full: spool.max_bytes is 1000 bytes");
  CHECK(bodies(*spool, "/").empty());
  CHECK_FALSE(lane.is_in_use());

  REQUIRE(append(lane, {publish(std::string(600, 'x'))}));
  CHECK_FALSE(spool->is_nearly_full());
  REQUIRE(append(lane, {publish(std::string(150, 'x'))}));
  CHECK(spool->is_nearly_full());
  spool->lane("/").remove_forwarded({SpoolAdmin(*spool).list({}, 0, 1).value()[0].id});
  CHECK(bodies(*spool, "/").size() == 1);
  CHECK_FALSE(spool->is_nearly_full());
}

TEST_CASE("only with spool.when: always does a spool of 80 % have room again", "[spool]") {
  const bool is_always = GENERATE(false, true);
  TestFolder folder;
  folder.config.max_bytes = 10'000;
  const auto spool = folder.open();
  spool->set_always(is_always);
  REQUIRE(append(spool->lane("/"), {publish(std::string(1000, 'x')), publish(std::string(8000, 'x'))}));
  CHECK(spool->is_nearly_full());
  spool->lane("/").remove_forwarded({SpoolAdmin(*spool).list({}, 0, 1).value()[0].id});
  CHECK(bodies(*spool, "/").size() == 1);
  CHECK(spool->is_nearly_full() == !is_always);
}

TEST_CASE("messages are reserved up to 90 %, and room is expected only for what could fit", "[spool]") {
  using enum Spool::RoomFor;
  TestFolder folder;
  folder.config.max_bytes = 10'000;
  const auto spool = folder.open();
  DiskLane& lane = spool->lane("/");
  {
    const QuotaShare first = spool->reserve_message(8900);
    CHECK_FALSE(spool->reserve_message(1101));
    const QuotaShare second = spool->reserve_message(100);
    CHECK((first && second));
    CHECK_FALSE(spool->reserve_message(1));
    CHECK(spool->expects_room(message, 1));
  }
  REQUIRE(append(lane, {publish(std::string(4500, 'x')), publish(std::string(4500, 'x'))}));
  CHECK_FALSE(spool->reserve_message(1));
  CHECK((spool->expects_room(message, 10'000) && !spool->expects_room(message, 10'001)));
  CHECK((spool->expects_room(payload, 8000) && !spool->expects_room(payload, 8001)));
  for (const uint64_t other_bytes : {uint64_t{999}, uint64_t{1000}}) {
    lane.counts.note_refused_bytes(lane.counts.waiting_bytes() - other_bytes);
    CHECK(static_cast<bool>(spool->reserve_message(1)) == (other_bytes < 1000));
  }
  lane.counts.note_refused_bytes(0);

  const auto set_aside_first = [&lane] {
    lane.set_aside(lane.read_waiting(0, 1, 1).value().at(0).id, SetAside::refused, "refused");
    REQUIRE(append(lane, {publish("")}));  // it is answered behind that change
  };
  set_aside_first();
  CHECK((spool->expects_room(message, 5000) && !spool->expects_room(message, 5500)));
  CHECK((spool->expects_room(payload, 3000) && !spool->expects_room(payload, 3500)));
  set_aside_first();
  CHECK(spool->reserve_message(100));  // no wait would bring the spool below 90 %
}

TEST_CASE("threads that append at the same time each keep their order", "[spool]") {
  const TestFolder folder;
  const auto spool = folder.open();
  constexpr int thread_count = 4, appends_of_each = 100;
  std::vector<std::thread> threads;
  for (int thread = 0; thread < thread_count; ++thread) {
    threads.emplace_back([&spool, thread] {
      for (int i = 0; i < appends_of_each; ++i) {
        const std::string body = std::to_string(thread) + " " + std::to_string(1000 + i);
        if (!append(spool->lane("/"), {publish(body)})) std::abort();
      }
    });
  }
  for (std::thread& each : threads) each.join();
  std::map<char, Texts> by_thread;
  for (const std::string& body : bodies(*spool, "/")) by_thread[body[0]].push_back(body);
  REQUIRE(by_thread.size() == thread_count);
  for (const auto& [thread, its_bodies] : by_thread) {
    CHECK(its_bodies.size() == appends_of_each);
    CHECK(std::is_sorted(its_bodies.begin(), its_bodies.end()));
  }
}

TEST_CASE("a second bellhop does not get the spool", "[spool]") {
  const TestFolder folder;
  const auto spool = folder.open();
  const auto second = DiskSpool::open(folder.config);
  REQUIRE_FALSE(second);
  CHECK(second.error() == "spool " + folder.config.path + ": process " + std::to_string(::getpid()) +
                              " uses it; each bellhop needs a spool.path of its own");
}

TEST_CASE("facts are there after a restart, and an empty one is forgotten", "[spool]") {
  const TestFolder folder;
  {
    const auto spool = folder.open();
    CHECK_FALSE(spool->fact("tune"));
    spool->note_fact("tune", Buffer{1, 2});
    spool->note_fact("tune", Buffer{3});
    spool->note_fact("gone", Buffer{1});
    spool->note_fact("gone", {});
    CHECK(spool->fact("tune") == Buffer{3});
  }
  const auto spool = folder.open();
  CHECK(spool->fact("tune") == Buffer{3});
  CHECK_FALSE(spool->fact("gone"));
}

TEST_CASE("a person sees messages, tries them again and drops them", "[spool]") {
  const TestFolder folder;
  const auto spool = folder.open();
  DiskLane& lane = spool->lane("/");
  REQUIRE(append(lane, {publish("one"), publish("two"), publish("three")}));
  REQUIRE(append(spool->lane("other"), {publish("elsewhere")}));
  const uint64_t first = SpoolAdmin(*spool).list({}, 0, 10).value()[0].id;
  lane.set_aside(first, SetAside::no_exchange, "404 no exchange 'orders'");

  const auto all = SpoolAdmin(*spool).list({}, 0, 10).value();
  REQUIRE(all.size() == 4);
  CHECK(all[0].is_set_aside);
  CHECK(all[0].reason == "404 no exchange 'orders'");
  CHECK(all[0].body_bytes == 3);
  CHECK(all[3].vhost == "other");
  CHECK(SpoolAdmin(*spool).list({}, all[1].id, 1).value()[0].id == all[2].id);
  CHECK(as_text(SpoolAdmin(*spool).message(first).value()->publish.body) == "one");
  CHECK(spool->state().vhosts[0].set_aside == 1);
  CHECK(spool->state().vhosts[0].waiting == 2);

  CHECK(SpoolAdmin(*spool).retry({}).value() == 1);
  CHECK(bodies(*spool, "/") == Texts{"two", "three", "one"});
  CHECK_FALSE(SpoolAdmin(*spool).message(first).value());
  SpoolSelection one;
  one.id = all[1].id;
  CHECK(SpoolAdmin(*spool).drop(one).value() == 1);
  CHECK(bodies(*spool, "/") == Texts{"three", "one"});
  CHECK(SpoolAdmin(*spool).drop({}).value() == 3);
  CHECK(spool->state().bytes == 0);
  CHECK_FALSE(lane.is_in_use());
}

TEST_CASE("an owed declaration calls for a forwarder, also after a restart", "[spool]") {
  const TestFolder folder;
  const std::string vhost = GENERATE("/", " with 2 blanks ");
  Texts called;
  const auto watcher = [&called](const Backlog& lane) { called.push_back(lane.vhost); };
  auto spool = folder.open();
  spool->watch(watcher);
  spool->broker_memory().note_opened("idle", {{1}, {2}});
  spool->broker_memory().owe(vhost, std::vector{topology(proto::method::queue_declare, {"q"})});
  spool->lane(vhost).declare_soon();
  CHECK(std::exchange(called, {}) == Texts{vhost});

  spool.reset();
  spool = folder.open();
  spool->watch(watcher);
  CHECK(called == Texts{vhost});
  CHECK(spool->broker_memory().owed(vhost).all().size() == 1);
  CHECK_FALSE(spool->lane(vhost).is_in_use());
}

TEST_CASE("a lane is nearly through with at most 512 messages that the broker is taking", "[spool]") {
  const TestFolder folder;
  const auto spool = folder.open();
  DiskLane& lane = spool->lane("/");
  REQUIRE(append(lane, std::vector(513, publish("a"))));
  lane.counts.note_catching_up(true, lane.now_ms());
  CHECK_FALSE(lane.is_nearly_through());
  lane.counts.note_overtaken(1, lane.counts.revision());
  CHECK(lane.is_nearly_through());
  lane.counts.note_catching_up(false, lane.now_ms());
  CHECK_FALSE(lane.is_nearly_through());
}

#include "daemon/spool/broker_memory.h"

#include <cstdlib>

#include "test/support/catch.h"
#include "test/support/topology.h"

using namespace bellhop;
using namespace bellhop::proto::method;
using test::topology;

namespace {

// A second BrokerMemory on the same facts is what a restart makes.
struct Facts : Spool {
  SpoolLane& lane(const std::string&) override { std::abort(); }
  SpoolLane& guest_lane(const std::string&) override { std::abort(); }
  bool is_nearly_full() const override { return false; }
  bool has_room_for_guests(uint64_t /*bytes*/) const override { return true; }
  BrokerMemory& broker_memory() override { return memory; }
  std::optional<Buffer> fact(const std::string& name) const override {
    return all.contains(name) ? std::optional(all.at(name)) : std::nullopt;
  }
  void note_fact(const std::string& name, Buffer value) override {
    all.erase(name);
    if (!value.empty()) all.emplace(name, std::move(value));
  }
  std::map<std::string, Buffer> all;
  BrokerMemory memory{*this};
};

constexpr uint8_t passive = 1, durable = 2, auto_delete = 8;

proto::TopologyMethod queue(size_t number, uint8_t bits = 0) {
  return topology(queue_declare, {std::to_string(number)}, bits);
}

}  // namespace

TEST_CASE_METHOD(Facts, "what the broker said outlasts a restart, for each virtual host", "[broker_memory]") {
  CHECK_FALSE(memory.greeting());
  memory.note_opened("a", {{1}, {2}});
  memory.note_accepted("a", queue(1));
  memory.note_exchange("a", "b c", true);
  BrokerMemory later(*this);
  CHECK(later.greeting().value().tune == Buffer{2});
  CHECK(later.was_open("a"));
  CHECK_FALSE(later.was_open("b"));
  CHECK(later.was_accepted("a", queue(1)));
  CHECK(later.was_accepted("a", queue(1, passive)));
  CHECK_FALSE(later.was_accepted("a", queue(1, durable)));
  CHECK_FALSE(later.was_accepted("b", queue(1)));
  CHECK(later.was_missing("a", "b c"));
  CHECK_FALSE(later.was_missing("a b", "c"));
}

TEST_CASE_METHOD(Facts, "the least recently used declaration makes room", "[broker_memory]") {
  constexpr size_t most = DeclarationList::count_max;
  for (size_t number = 0; number < most; ++number) memory.note_accepted("/", queue(number));
  memory.note_accepted("/", queue(0));
  memory.note_accepted("/", queue(most));
  CHECK(all.size() == most);
  BrokerMemory later(*this);
  for (size_t number = 0; number <= most; ++number)
    CHECK(later.was_accepted("/", queue(number)) == (number != 1));
}

TEST_CASE_METHOD(Facts, "auto-delete queues make room first, with their bindings", "[broker_memory]") {
  constexpr size_t most = DeclarationList::count_max;
  const auto binding = [](size_t number) { return topology(queue_bind, {std::to_string(number), "e", "k"}); };
  // In a full memory, the first of them has to take the places of two lasting declarations.
  const size_t lasting = GENERATE(most - 6, most - 1), lost = lasting == most - 1 ? 2 : 0;
  for (size_t number = 0; number < lasting; ++number) memory.note_accepted("/", queue(number, durable));
  memory.note_accepted("/", queue(9, passive | auto_delete));
  for (size_t number = most; number < most + 20; ++number) {
    memory.note_accepted("/", queue(number, auto_delete));
    memory.note_accepted("/", binding(number));
  }
  BrokerMemory later(*this);
  for (size_t number = 0; number < lasting; ++number)
    CHECK(later.was_accepted("/", queue(number, durable)) == (number >= lost));
  for (const size_t number : {most, most + 19}) {
    CHECK(later.was_accepted("/", queue(number, auto_delete)) == (number != most));
    CHECK(later.was_accepted("/", binding(number)) == (number != most));
  }
}

TEST_CASE_METHOD(Facts, "what is deleted is neither accepted nor required", "[broker_memory]") {
  const auto binding = topology(queue_bind, {"1", "e", "k"});
  DeclarationList list;
  for (const auto& each : {queue(1), binding, queue(2)}) {
    memory.note_accepted("/", each);
    list.add(each);
  }
  memory.require("/", list);
  memory.note_accepted("/", topology(queue_delete, {"1"}, 0, nullptr));
  BrokerMemory later(*this);
  for (BrokerMemory* each : {&memory, &later}) {
    CHECK_FALSE(each->was_accepted("/", queue(1, passive)));
    CHECK_FALSE(each->was_accepted("/", binding));
    CHECK(each->was_accepted("/", queue(2)));
    CHECK(each->required("/").all().size() == 1);
  }
}

TEST_CASE_METHOD(Facts, "a release spares declarations that were required since", "[broker_memory]") {
  const uint64_t before = memory.required_version("/");
  DeclarationList list;
  list.add(queue(1));
  memory.require("/", list);
  memory.release("/", before);
  CHECK(memory.required("/").has(queue(1)));
  memory.release("/", memory.required_version("/"));
  CHECK(all.empty());
}

TEST_CASE_METHOD(Facts, "a declaration is owed until it is made or undone, also after a restart",
                 "[broker_memory]") {
  const auto binding = topology(queue_bind, {"1", "e", "k"});
  memory.owe("/", std::vector{queue(1), binding, queue(2), queue(1)});
  BrokerMemory later(*this);
  CHECK(later.owed("/").all().size() == 3);
  CHECK_FALSE(later.owes("other"));

  DeclarationList made;
  made.add(queue(2));
  later.note_made("/", made);
  CHECK(later.owes("/"));
  CHECK(BrokerMemory(*this).owed("/").has(binding));
  CHECK_FALSE(BrokerMemory(*this).owed("/").has(queue(2)));

  const auto deletion = topology(queue_delete, {"1"}, 0, nullptr);
  GENERATE(false, true) ? later.note_accepted("/", deletion) : later.stop_repeating("/", deletion);
  CHECK_FALSE(later.owes("/"));
  CHECK(all.empty());
}

TEST_CASE_METHOD(Facts, "owed declarations hold clients for two seconds at most", "[broker_memory]") {
  CHECK_FALSE(memory.holds_clients("/", 0));
  memory.owe("/", std::vector{queue(1)});
  CHECK_FALSE(memory.holds_clients("other", 5000));
  CHECK(memory.holds_clients("/", 5000));
  CHECK(memory.holds_clients("/", 6999));
  SECTION("less if they are made") {
    memory.note_made("/", memory.owed("/"));
    CHECK_FALSE(memory.holds_clients("/", 6999));
  }
  SECTION("only a new one or a restart begins that time again") {
    memory.owe("/", std::vector{queue(1)});
    CHECK_FALSE(memory.holds_clients("/", 7000));
    CHECK(BrokerMemory(*this).holds_clients("/", 7000));
    memory.owe("/", std::vector{queue(2)});
    CHECK(memory.holds_clients("/", 7000));
  }
}

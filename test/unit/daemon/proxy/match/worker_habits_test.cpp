#include "daemon/proxy/match/worker_habits.h"

#include "test/support/catch.h"

using namespace bellhop;

TEST_CASE("a channel ends runs until the hop of its first bare ack comes", "[match]") {
  WorkerHabits habits;
  WorkerHabits::OfChannel channel;
  channel.note_bare_ack(1);
  channel.note_bare_ack(2);
  channel.note_hop_begun(2, 10);
  CHECK(habits.ends_runs(channel, "p.one"));
  channel.note_hop_begun(1, 20);
  CHECK_FALSE(habits.ends_runs(channel, "p.one"));
  CHECK(channel.newest_hop_tag() == 2);

  CHECK(habits.note_ended_run("p.one"));
  CHECK_FALSE(habits.note_ended_run("p.one"));
  CHECK(habits.ends_runs(channel, "p.one"));
  CHECK_FALSE(habits.ends_runs(channel, "p.two"));
}

TEST_CASE("a hop that changes an id may make its place ambiguous", "[match]") {
  struct Row {
    const char *run, *message_id;
    bool is_by_slip, keeps_ids, is_ambiguous;
  };
  for (const Row& row : {Row{"run", "a", true, true, false}, Row{"run", "b", false, false, false},
                         Row{"run", "b", true, false, true}, Row{"new", "a", false, true, true},
                         Row{"new", "", true, false, false}}) {
    CAPTURE(row.run, row.message_id, row.is_by_slip);
    WorkerHabits habits;
    WorkerHabits::OfChannel channel;
    habits.note_match(channel, {{"run", 1}, "a"}, {{row.run, 1}, row.message_id}, row.is_by_slip);
    CHECK(channel.keeps_message_ids() == row.keeps_ids);
    CHECK(habits.is_ambiguous({"run", 1}) == row.is_ambiguous);
    CHECK_FALSE(habits.is_ambiguous({"run", 2}));
  }
}

TEST_CASE("the oldest habit is forgotten first", "[match]") {
  WorkerHabits habits;
  for (uint64_t position = 0; position <= RecentHashes::count_max; ++position)
    habits.note_siblings({"run", position});
  CHECK_FALSE(habits.is_ambiguous({"run", 0}));
  CHECK(habits.is_ambiguous({"run", 1}));
}

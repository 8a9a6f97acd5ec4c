#include "daemon/proxy/match/hop_match.h"

#include <set>

#include "test/support/catch.h"

namespace bellhop::test::hop_rules {

// A worker has one delivery, tag 5 of channel 1, and hops there with its tag, slip and message id.
struct Scene final : HopCandidates {
  const TaggedDelivery* tagged() const override {
    const auto found = std::ranges::find_if(held, [this](const TaggedDelivery& each) {
      return each.at.channel == hop.channel && static_cast<int64_t>(each.at.tag) == hop.ack;
    });
    return found != held.end() ? &*found : nullptr;
  }
  OwnChannel own_channel() const override { return channel; }
  std::vector<ChannelTag> at_place(std::optional<std::string_view> id) const override {
    search_count++;
    std::vector<ChannelTag> found;
    for (const TaggedDelivery& each : held) {
      if (each.run == hop.place.run && (!id || each.message_id == id)) found.push_back(each.at);
    }
    return found;
  }
  std::optional<ChannelTag> with_message_id() const override {
    const auto found = std::ranges::find(held, hop.message_id, &TaggedDelivery::message_id);
    return found != held.end() ? std::optional(found->at) : std::nullopt;
  }
  bool has_message_id_outside(std::string_view run) const override {
    return std::ranges::any_of(
        held, [this, run](const auto& each) { return each.message_id == hop.message_id && each.run != run; });
  }
  bool was_place_delivered() const override { return hop.place.run != "new"; }
  bool consumes_step() const override { return hop.step == "step"; }
  bool consumes_plain_queue() const override { return has_plain_queue; }

  Scene& ack(std::optional<int64_t> tag) { return set(hop.ack, tag); }
  Scene& run(std::string_view name) { return set(hop.place.run, name); }
  Scene& id(std::string_view name) { return set(hop.message_id, name); }
  Scene& holds(uint16_t on_channel, uint64_t tag, std::string_view message_id,
               std::string_view of_run = "run") {
    held.push_back({{on_channel, 1, tag}, true, "step", of_run, message_id});
    if (of_run == "run") habits.note_siblings({of_run});
    return *this;
  }
  Scene& keeps_ids() {
    habits.note_match(channel_habits, {{"earlier"}, "same"}, {{"earlier"}, "same"}, false);
    return *this;
  }
  Scene& set(auto& field, auto value) {
    field = value;
    return *this;
  }
  HopMatch decide() const { return match_hop(hop, *this, habits, channel_habits); }

  HopFacts hop{.channel = 1, .ack = 5, .has_slip = true, .place = {"run"}, .step = "step", .message_id = "a"};
  std::vector<TaggedDelivery> held{{{1, 1, 5}, true, "step", "run", "a", 1000}};
  OwnChannel channel{.last_tag = 9, .has_confirms = true, .has_consumers_or_deliveries = true};
  bool has_plain_queue = false;
  WorkerHabits habits;
  WorkerHabits::OfChannel channel_habits;
  mutable int search_count = 0;
};

TEST_CASE("each rule chooses a hop's input", "[match]") {
  struct Row {
    int number;
    const char* chosen;  // the rule, and the input's channel and tag
    const char* story;
    void (*change)(Scene&);
  };
  // clang-format off
  const Row rows[] = {
    {1, "no_slip", "a bare publish", [](Scene& s) { s.ack({}).hop.has_slip = false; }},
    {2, "no_tag 1/5", "only a slip", [](Scene& s) { s.ack({}).id("b"); }},
    {2, "no_tag 1/6", "a sibling has its id", [](Scene& s) { s.ack({}).id("b").holds(1, 6, "b"); }},
    {2, "no_tag", "another connection's input", [](Scene& s) { s.ack({}).held.clear(); }},
    {3, "bad_tag", "an unknown tag, no run", [](Scene& s) { s.ack(7).run(""); }},
    {3, "bad_tag", "no integer", [](Scene& s) { s.ack(0); }},
    {3, "bad_tag", "an ended lease", [](Scene& s) { s.ack(7).hop.has_lease = true; }},
    {4, "tag_alone 1/5", "no slip", [](Scene& s) { s.hop.has_slip = false; }},
    {4, "tag_alone 1/5", "a lease", [](Scene& s) { s.run("lost").hop.has_lease = true; }},
    {5, "tag_and_run 1/5", "the usual hop", [](Scene&) {}},
    {5, "tag_and_run 1/5", "no message id", [](Scene& s) { s.id("").holds(1, 4, ""); }},
    {6, "tag_with_new_id 1/5", "a new message id", [](Scene& s) { s.id("c").holds(1, 4, "b"); }},
    {7, "slip 1/5", "an offset", [](Scene& s) { s.ack(105); }},
    {7, "slip 1/5", "another channel", [](Scene& s) { s.hop.channel = 2; }},
    {7, "slip 1/6", "the id before the tag", [](Scene& s) { s.id("b").holds(1, 6, "b"); }},
    {7, "slip 2/7", "the tag before the channel", [](Scene& s) { s.ack(7).holds(2, 7, "a"); }},
    {7, "slip 2/7", "the channel before age", [](Scene& s) { s.ack(105).holds(2, 7, "a").hop.channel = 2; }},
    {7, "slip 1/4", "the oldest", [](Scene& s) { s.ack(105).holds(1, 4, "a"); }},
    {7, "slip 1/5", "a settled tag, no sibling", [](Scene& s) { s.ack(3).id("b"); }},
    {7, "slip 1/5", "a settled tag, but one id fits", [](Scene& s) { s.ack(3).holds(1, 4, "b"); }},
    {7, "slip 1/5", "a taken tag", [](Scene& s) { s.ack(3).holds(1, 6, "a").channel.was_tag_taken = true; }},
    {7, "slip 2/3", "its tag elsewhere, new ids", [](Scene& s) { s.ack(3).id("c").holds(2, 3, "b"); }},
    {7, "slip 2/3", "its tag and id elsewhere", [](Scene& s) { s.ack(3).holds(2, 3, "a").keeps_ids(); }},
    {8, "foreign_slip 1/5", "a finished slip", [](Scene& s) { s.run("lost").hop.step = ""; }},
    {8, "foreign_slip 1/5", "an unserved step", [](Scene& s) { s.run("lost").hop.step = "other"; }},
    {8, "foreign_slip 1/5", "an input without a run", [](Scene& s) { s.held[0].run = ""; }},
    {8, "foreign_slip 1/5", "from before a reload", [](Scene& s) { s.held[0] = {{1, 1, 5}}; }},
    {9, "new_run 1/5", "a new run id", [](Scene& s) { s.run("new"); }},
    {10, "tag_ignored", "a publishing connection", [](Scene& s) { s.held.clear(); s.channel = {}; }},
    {11, "taken_by_sibling", "a settled tag", [](Scene& s) { s.ack(3).holds(1, 6, "a"); }},
    {11, "taken_by_sibling", "a lost id", [](Scene& s) { s.ack(105).id("c").holds(1, 6, "b").keeps_ids(); }},
    {11, "taken_by_sibling", "its tag elsewhere, but not its kept id",
     [](Scene& s) { s.ack(3).id("c").holds(2, 3, "b").keeps_ids(); }},
    {12, "gone", "the tag is another run's now", [](Scene& s) { s.run("lost"); }},
    {12, "gone", "a plain queue's tag", [](Scene& s) { s.held[0] = {{1, 1, 5}}; s.has_plain_queue = true; }},
    {12, "gone", "a new run, a shared id", [](Scene& s) { s.run("new").holds(1, 6, "a", "other"); }},
    {12, "gone", "a new run, another time", [](Scene& s) { s.run("new").hop.sent_at_ms = 999; }},
    {12, "gone", "a nack can say so", [](Scene& s) { s.held.clear(); s.channel = {.has_confirms = true}; }},
  };
  // clang-format on
  std::set<int> numbers;
  for (const Row& row : rows) {
    INFO(row.story);
    Scene scene;
    row.change(scene);
    const HopMatch found = scene.decide();
    std::string chosen = name_of(found.rule);
    if (found.input.tag != 0)
      chosen += " " + std::to_string(found.input.channel) + "/" + std::to_string(found.input.tag);
    CHECK(chosen == row.chosen);
    CHECK(static_cast<int>(found.rule) == row.number);
    numbers.insert(row.number);
  }
  CHECK(numbers.size() == static_cast<size_t>(HopRule::gone));
}

TEST_CASE("rule 13: a message id finds the input only for a new run", "[match]") {
  Scene scene;
  CHECK(match_by_message_id(scene.ack({}).run("new").hop, scene).value().tag == 5);
  CHECK_FALSE(match_by_message_id(scene.run("lost").hop, scene));
  CHECK_FALSE(match_by_message_id(scene.run("new").id("").holds(1, 6, "").hop, scene));
}

TEST_CASE("the usual hop is matched without a search", "[match]") {
  const Scene scene;
  CHECK(scene.decide().rule == HopRule::tag_and_run);
  CHECK(scene.search_count == 0);
}

}  // namespace bellhop::test::hop_rules

#include "daemon/proxy/match/input_index.h"

#include "test/support/catch.h"

namespace bellhop::test::index_rules {

// Two siblings, and the only delivery of another run.
struct Scene {
  InputIndex index;
  std::vector<uint64_t> woken_tags;
  std::shared_ptr<const InputInbox> inbox = std::make_shared<InputInbox>(
      [this](const ChannelTag& input, InputNews, const std::shared_ptr<Resend>&) {
        woken_tags.push_back(input.tag);
      });
  InputIndex::Entry first{index, {"split"}, "a", inbox, {1, 1, 1}};
  InputIndex::Entry second{index, {"split"}, "b", inbox, {1, 1, 2}};
  InputIndex::Entry single{index, {"run"}, "c", inbox, {1, 1, 3}};

  void hop(const char* run, uint64_t body_hash, HopState outcome, uint64_t login_id = 0) {
    InputIndex::Hop sent(index, {run}, "", login_id);
    sent.set_body_hash(body_hash);
    sent.set(outcome);
  }
};

TEST_CASE("each rule chooses the acks that await a hop", "[match]") {
  struct Row {
    int number;
    const char *rule, *run, *message_id;
    const char* waiting;  // of the three deliveries
  };
  for (const Row& row :
       {Row{14, "only_delivery", "run", "new", "--x"}, Row{14, "only_delivery", "split", "b", "-x-"},
        Row{15, "siblings", "split", "new", "xx-"}, Row{15, "siblings", "split", "", "xx-"},
        Row{16, "no_delivery", "lost", "a", "---"}}) {
    CAPTURE(row.run, row.message_id);
    Scene scene;
    const InputIndex::Hop hop(scene.index, {row.run}, row.message_id);
    CHECK(static_cast<int>(hop.rule()) == row.number);
    CHECK(name_of(hop.rule()) == std::string(row.rule));
    std::string waiting;
    for (auto* each : {&scene.first, &scene.second, &scene.single})
      waiting += is_running(each->hop_state()) ? 'x' : '-';
    CHECK(waiting == row.waiting);
  }
}

TEST_CASE("an ack that has overtaken its hop hears of its start and its end", "[match]") {
  Scene scene;
  scene.single.settle(InputIndex::Settled::by_overtaking_ack);
  CHECK(scene.single.hop_state() == HopState::expected);
  {
    const InputIndex::Hop hop(scene.index, {"run"}, "c");
    CHECK(scene.single.hop_state() == HopState::arriving);
  }
  CHECK(scene.single.hop_state() == HopState::cut_off);
  CHECK(scene.woken_tags == std::vector<uint64_t>{3, 3});
}

TEST_CASE("only the same body makes up for a refused hop", "[match]") {
  Scene scene;
  scene.hop("run", 1, HopState::refused_for_now);
  scene.hop("run", 2, HopState::confirmed);
  CHECK(scene.single.hop_state() == HopState::refused_for_now);
  scene.hop("run", 1, HopState::confirmed);
  CHECK(scene.single.hop_state() == HopState::confirmed);
}

TEST_CASE("another login's refused hop counts only if the worker has sent none", "[match]") {
  using enum HopState;
  struct Row {
    std::string_view
        hops;  // w and o are confirmed hops of the worker's login and another; W and O are refused
    HopState state;
  };
  for (const HopState refusal : {refused_for_now, refused_for_good}) {
    for (const Row& row :
         {Row{"O", refusal}, Row{"Oo", confirmed}, Row{"Ow", confirmed}, Row{"wO", confirmed},
          Row{"OW", refusal}, Row{"WO", refusal}, Row{"Wo", refusal}, Row{"WOw", confirmed}}) {
      CAPTURE(row.hops, refusal);
      Scene scene;
      for (const char hop : row.hops)
        scene.hop("run", 1, hop == 'W' || hop == 'O' ? refusal : confirmed, hop == 'o' || hop == 'O' ? 7 : 0);
      CHECK(scene.single.hop_state() == row.state);
    }
  }
}

TEST_CASE("the worker's hop also overrules another login's that began earlier, or has another body",
          "[match]") {
  Scene scene;
  scene.hop("run", 1, HopState::refused_for_now, 7);
  {
    const InputIndex::Hop cut_off(scene.index, {"run"}, "", 7);
    scene.hop("run", 2, HopState::confirmed);
  }
  CHECK(scene.single.hop_state() == HopState::confirmed);
}

TEST_CASE("a refusal counts for each sibling whose hop it could be", "[match]") {
  for (const bool is_in_turn : {true, false}) {
    Scene scene;
    scene.hop("split", 1, HopState::refused_for_now);
    if (is_in_turn) scene.first.settle(InputIndex::Settled::by_ack);
    scene.hop("split", 2, HopState::confirmed);
    scene.first.settle(InputIndex::Settled::by_ack);
    scene.second.settle(InputIndex::Settled::by_ack);
    CHECK(scene.first.hop_state() == HopState::refused_for_now);
    CHECK(scene.second.hop_state() == (is_in_turn ? HopState::confirmed : HopState::refused_for_now));
  }
}

TEST_CASE("a refusal that the log has forgotten still counts", "[match]") {
  Scene scene;
  for (const HopState outcome : {HopState::refused_for_now, HopState::confirmed}) {
    for (uint64_t body = 1; body <= 1025; ++body) scene.hop("run", body, outcome);
  }
  CHECK(scene.single.hop_state() == HopState::refused_for_now);
}

TEST_CASE("the index remembers the places of its last 8,192 deliveries", "[match]") {
  InputIndex index;
  for (uint64_t position = 0; position <= 8192; ++position) {
    const InputIndex::Entry ended(index, {"run", position}, "");
  }
  CHECK_FALSE(index.has_delivered({"run", 0}));
  CHECK(index.has_delivered({"run", 1}));
}

}  // namespace bellhop::test::index_rules

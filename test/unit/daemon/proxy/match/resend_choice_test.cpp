// Which of several deliveries of one message a resend takes.
#include <list>

#include "daemon/proxy/match/input_index.h"
#include "proto/routing_slip.h"
#include "test/unit/daemon/proxy/frames.h"

namespace bellhop::test::resend_rules {

// Two deliveries of one message, with the tags 1 and 2, each in a session of its own.
class Scene {
 public:
  Scene() {
    const auto plan = std::make_shared<config::QueuePlan>();
    plan->habits.retry_exchanges = {"delay"};
    for (uint64_t tag = 1; tag <= 2; ++tag) {
      inboxes_.push_back(
          std::make_shared<InputInbox>([this](const ChannelTag& input, InputNews kind, auto&&) {
            if (kind == InputNews::resend) resent_tags += std::to_string(input.tag);
          }));
      entries.emplace_back(index, RunPosition{"run"}, "id", inboxes_.back(), ChannelTag{1, 1, tag})
          .expect_resend({.plan = plan, .vhost_hash = std::hash<std::string_view>{}("/")});
    }
  }

  // `session` is the tag of the delivery whose session sends it, or 0 for a third session.
  auto begin(size_t session, std::optional<uint64_t> untested_login = {}) {
    Buffer fields;
    proto::RoutingSlip::start_of({"one", "two"}, "run").value().to_headers(fields);
    const Buffer header = header_frame(1, 0, "id", fields);
    return index.begin_resend({"delay", ""}, ParsedHeader(proto::whole_frame(header).payload),
                              {"/", session != 0 ? inboxes_[session - 1].get() : nullptr, untested_login});
  }

  InputIndex index;
  std::string resent_tags;
  std::list<InputIndex::Entry> entries;

 private:
  std::vector<std::shared_ptr<const InputInbox>> inboxes_;
};

TEST_CASE("a resend prefers a delivery that is not left, then its own session's, then the oldest",
          "[match]") {
  struct Row {
    bool is_first_left, is_second_left;
    size_t session;
    const char* taken;  // by two resends
  };
  for (const Row& row : {Row{false, false, 0, "12"}, Row{false, false, 2, "21"}, Row{true, false, 0, "21"},
                         Row{true, false, 1, "21"}, Row{false, true, 2, "12"}, Row{true, true, 2, "21"},
                         Row{true, true, 0, "12"}}) {
    CAPTURE(row.is_first_left, row.is_second_left, row.session);
    Scene scene;
    if (row.is_first_left) scene.entries.front().mark_left();
    if (row.is_second_left) scene.entries.back().mark_left();
    for (int count = 0; count < 3; ++count) scene.begin(row.session);
    CHECK(scene.resent_tags == row.taken);
  }
}

TEST_CASE("untested resends hold one delivery each, and count only once they are admitted", "[match]") {
  constexpr uint64_t other_login = 7;
  Scene scene;
  auto first = scene.begin(0, other_login), second = scene.begin(0, other_login);
  for (auto& entry : scene.entries) CHECK_FALSE(entry.close());
  first->refuse();
  CHECK((first->is_refused() && scene.entries.front().close()));
  first.reset();

  SECTION("its delivery is still there") {}
  SECTION("its delivery is gone") {
    scene.entries.pop_back();
  }
  scene.index.admit(*second);
  CHECK_FALSE((second->awaits_test() || second->is_refused()));
  second.reset();
  CHECK(scene.resent_tags == "2");
}

TEST_CASE("an untested resend keeps no other out", "[match]") {
  constexpr uint64_t other_login = 7;
  Scene scene;
  scene.entries.pop_back();
  auto untested = scene.begin(0, other_login);
  scene.begin(1);
  scene.index.admit(*untested);
  CHECK(untested->is_refused());
  untested.reset();
  CHECK(scene.resent_tags == "1");
}

}  // namespace bellhop::test::resend_rules

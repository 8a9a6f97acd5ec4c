#include "daemon/proxy/match/failure_copies.h"

#include <list>

#include "daemon/pipeline/header_edits.h"
#include "test/unit/daemon/proxy/frames.h"

namespace bellhop::test::copy_rules {

struct Sample {
  std::string_view run = "run", id = "a", body = R"({"job": 1})", user = "worker", exchange = "errors";
  bool is_on_connection = false;
  std::string_view extra_header = {};  // its name
  std::optional<proto::Property> extra_property = {};

  Buffer header() const {
    Buffer fields;
    if (!run.empty()) proto::put_field(fields, proto::slip_id_header, run);
    if (!extra_header.empty()) proto::put_field(fields, extra_header, int64_t{1});
    const Buffer plain = header_frame(1, body.size(), id, fields);
    HeaderRewrite rewrite(proto::decode_content_header(proto::whole_frame(plain).payload).value());
    if (extra_property) rewrite.set(*extra_property, "1");
    Buffer frame;
    proto::put_frame(frame, proto::frame_header, 1, rewrite.payload().value());
    return frame;
  }
};

// Inputs on channel 1 that are the default Sample, except the first.
class Scene {
 public:
  explicit Scene(size_t input_count, const Sample& first = {}) {
    const auto plan = std::make_shared<config::QueuePlan>();
    plan->habits.fails_to = {{"errors", {}, {}, ""}, {"jobs", {}, {}, "job"}};
    for (uint64_t tag = 1; tag <= input_count; ++tag) {
      const Sample input = tag == 1 ? first : Sample{};
      const Buffer header = input.header();
      entries_.emplace_back(index_, RunPosition{input.run}, input.id, inbox_, ChannelTag{1, 1, tag});
      inputs.push_back(std::make_shared<FailureWatch>(BrokerAccount{"/", input.user}, entries_.back(), plan,
                                                      ParsedHeader(proto::whole_frame(header).payload)));
      inputs.back()->add(as_bytes(input.body));
      inputs.back()->set_open(true);
    }
  }
  ~Scene() {
    for (const auto& each : inputs) each->set_open(false);
  }

  std::unique_ptr<FailureCopy> begin(const Sample& sent) {
    const Buffer header = sent.header();
    return FailureCopy::begin(index_, {{"/", sent.user}, sent.is_on_connection ? inbox_.get() : nullptr, 1},
                              {sent.exchange, ""}, ParsedHeader(proto::whole_frame(header).payload));
  }
  bool fails_when_settled(size_t input) { return !inputs[input]->take_failure(true).empty(); }

  std::vector<std::shared_ptr<FailureWatch>> inputs;

 private:
  InputIndex index_;
  std::shared_ptr<const InputInbox> inbox_ = std::make_shared<InputInbox>([](const auto&...) {});
  std::list<InputIndex::Entry> entries_;
};

TEST_CASE("each rule says whether a publish is a failure's copy", "[match]") {
  struct Row {
    int number;
    bool fits;
    Sample sent;
  };
  const Row rows[] = {
      {1, false, {.user = "another"}},
      {1, false, {.run = "another"}},
      {2, true, {.id = "b", .body = R"({"job": 1, "tries": 2})", .exchange = "jobs"}},
      {2, false, {.body = R"({"job": 2})", .exchange = "jobs"}},
      {3, true, {.run = "", .body = "wrapped"}},
      {3, false, {.id = "b"}},
      {4, true, {.id = ""}},
      {4, true, {.run = "", .id = "", .is_on_connection = true}},
      {4, false, {.run = "", .id = ""}},
      {4, false, {.id = "", .body = R"({"job": 2})"}},
      {5, true, {.id = "", .body = R"({"job": 2})"}},
      {5, false, {.run = "", .id = "", .is_on_connection = true}},
  };
  for (const Row& row : rows) {
    CAPTURE(row.number, &row - rows);
    Scene scene(1);
    const bool is_cut_off = row.number == 5;
    if (const auto copy = scene.begin(row.sent); copy != nullptr && !is_cut_off) {
      copy->add(as_bytes(row.sent.body));
      CHECK(copy->end_body() == row.fits);
    }
    CHECK(scene.fails_when_settled(0) == row.fits);
  }
}

TEST_CASE("each rule says which of three equal inputs has failed", "[match]") {
  struct Row {
    int number;
    std::string_view order;  // a digit settles that input, and the copy arrives between the brackets
    bool is_on_channel;
    const char* failed;
  };
  for (const Row& row : {Row{6, "0[21]", false, "2"}, Row{6, "0[2]1", true, "1"}, Row{7, "[]210", false, "2"},
                         Row{7, "0[]21", true, "2"}, Row{8, "201[]", false, "1"}, Row{9, "0[]21", false, "0"},
                         Row{9, "10[]2", false, "0"}}) {
    CAPTURE(row.number, row.order);
    Scene scene(3);
    std::unique_ptr<FailureCopy> copy;
    std::string failed;
    // Each settlement is judged again when its wait ends.
    for (const char step : std::string(row.order) + "012") {
      if (step == '[') {
        copy = scene.begin({.is_on_connection = row.is_on_channel});
      } else if (step == ']') {
        copy.reset();
      } else if (scene.fails_when_settled(static_cast<size_t>(step - '0'))) {
        failed += step;
      }
    }
    CHECK(failed == row.failed);
  }
}

TEST_CASE("a settled input with another body, application header or property is no twin", "[match]") {
  for (const auto& [first, is_twin] :
       {std::pair(Sample{.body = "another page"}, false), std::pair(Sample{.extra_header = "page"}, false),
        std::pair(Sample{.extra_header = "x-delivery-count"}, true),
        std::pair(Sample{.extra_property = proto::content_type}, false),
        std::pair(Sample{.extra_property = proto::correlation_id}, false),
        std::pair(Sample{.extra_property = proto::reply_to}, false),
        std::pair(Sample{.extra_property = proto::type}, false),
        std::pair(Sample{.extra_property = proto::app_id}, false),
        std::pair(Sample{.extra_property = proto::expiration}, true)}) {
    Scene scene(2, first);
    CHECK_FALSE(scene.fails_when_settled(0));
    scene.begin({});
    CHECK(scene.fails_when_settled(0) == is_twin);
    CHECK(scene.fails_when_settled(1) == !is_twin);
  }
}

TEST_CASE("an input cannot close while its copy may be arriving", "[match]") {
  Scene scene(1);
  auto copy = scene.begin({});
  CHECK_FALSE(scene.inputs[0]->close());
  CHECK(scene.begin({}) == nullptr);
  copy.reset();
  CHECK(scene.fails_when_settled(0));
  CHECK(scene.inputs[0]->close());
}

}  // namespace bellhop::test::copy_rules

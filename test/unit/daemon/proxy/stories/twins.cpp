#include "test/unit/daemon/proxy/stories/twins.h"

#include "test/unit/daemon/proxy/stories/client.h"
#include "test/unit/daemon/proxy/stories/one_step.h"

namespace bellhop::test::model {

class TwinsStory : public OneStepStory {
 public:
  explicit TwinsStory(uint64_t seed) : OneStepStory(seed) {
    constexpr std::array properties{proto::content_type, proto::correlation_id, proto::reply_to, proto::type,
                                    proto::app_id};
    are_twins_ = has("the pages are twins", 4);
    if (!are_twins_ && !has("the pages differ in a header", 6) && has("the pages differ in a property", 1))
      property_ = properties.at(clock.below(properties.size()));
    copy_channel_ = has("copies on the pages' channel", 5) ? 1 : 2;
  }

  // Empty: all is well.
  std::string play() {
    start(", fails_to: [{ exchange: errors }]", ", two", nullptr);
    broker.on_settled = [](const Message&, const Broker::Peer&, Broker::Settled) {};
    broker.on_routed = [](const Message&, const std::string&) {};
    for (uint64_t page = 1; page <= page_count_; ++page) broker.enqueue(page_of(page));
    worker_.emplace(clock, *sidecar, "worker", "user",
                    Client::Calls{[this] { consume_pages(); },
                                  [this](const proto::Frame& frame) { on_frame(frame); }, [] {}, [] {}});
    play_until_rest([this] { return broker.what_waits(); });
    std::multiset<std::string> places;
    for (const auto& [queue, message] : broker.kept) places.insert(mark_of(message) + " is in " + queue);
    for (const std::string& place : expected_places_)
      clock.expect(places.count(place) == expected_places_.count(place), "it is not true that " + place);
    clock.expect(places.size() == page_count_, "a page is repeated");
    return clock.fault;
  }

 private:
  Message page_of(uint64_t page) const {
    const std::string mark = are_twins_ ? "a page" : "page " + std::to_string(page);
    Buffer fields = slip_fields("book");
    if (!property_) proto::put_field(fields, "page", mark);
    const Buffer frame = header_frame(1, 4, "book", fields);
    HeaderRewrite header(proto::decode_content_header(proto::whole_frame(frame).payload).value());
    if (property_) header.set(*property_, mark);
    return {"p", "one", header.payload().value(), "text"};
  }
  std::string mark_of(const Message& page) const {
    if (property_) return std::string(page.properties().text(*property_));
    const auto field = proto::find_field(page.properties().header_fields(), "page");
    return field ? std::string(proto::field_string(*field).value()) : "";
  }

  void consume_pages() {
    Buffer frames =
        joined({named(1, proto::method::channel_open, ""), named(2, proto::method::channel_open, "")});
    proto::put_qos(frames, 1, 8);
    worker_->send(joined({frames, consume(1, broker.queue, "c")}));
  }
  // It begins when it has all pages.
  void on_frame(const proto::Frame& frame) {
    const uint32_t number = method_of(frame);
    clock.expect(number != proto::method::channel_close, "the worker loses a channel");
    if (number == proto::method::basic_deliver)
      pages_.emplace_back().tag = proto::decode_deliver(frame.payload).value().delivery_tag;
    if (number == 0 && pages_.back().add(frame) && pages_.size() == page_count_) work_on(0);
  }
  // A page often fails while the ack of the one before still waits for a copy. Only with twins may an ack
  // overtake its copy.
  void work_on(size_t index) {
    const Message& page = pages_.at(index);
    const bool fails = clock.one_in(2);
    Buffer copy;
    if (fails) {
      proto::put_publish(copy, copy_channel_, {"errors", "errors"});
      put(copy, page.content(copy_channel_, page.body, {}));
    }
    const Buffer settlement = ack(1, page.tag);
    const bool acks_first = are_twins_ && copy_channel_ != 1 && clock.one_in(2);
    clock.note("tag " + std::to_string(page.tag) + (fails ? " fails" : " succeeds"));
    worker_->send(acks_first ? joined({settlement, copy}) : joined({copy, settlement}));
    expected_places_.insert(mark_of(page) + " is in " + (fails ? "p.one.dlq" : "p.two"));
    if (index + 1 < page_count_) clock.after(clock.below(40), [this, index] { work_on(index + 1); });
  }

  const uint64_t page_count_ = 2 + clock.below(4);
  bool are_twins_ = false;
  std::optional<proto::Property> property_;  // in which the pages differ
  uint16_t copy_channel_ = 1;
  std::optional<Client> worker_;
  std::deque<Message> pages_;
  std::multiset<std::string> expected_places_;
};

PlayedStory play_twins_story(uint64_t seed, const StoryOptions& options) {
  TwinsStory story(seed);
  return play_unless_skipped(story, story.clock, options);
}

}  // namespace bellhop::test::model

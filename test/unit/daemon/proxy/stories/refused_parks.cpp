#include "test/unit/daemon/proxy/stories/refused_parks.h"

#include "daemon/pipeline/stamp.h"
#include "test/unit/daemon/proxy/stories/client.h"
#include "test/unit/daemon/proxy/stories/one_step.h"

namespace bellhop::test::model {

namespace {

// Times in this class count from the consume-ok.
class RefusedParksStory : public OneStepStory {
 public:
  explicit RefusedParksStory(uint64_t seed) : OneStepStory(seed) {
    broker.latency_ms_max = clock.one_in(2) ? 3 : 40;
    if (clock.one_in(3)) broker.read_bytes_max = 500 + clock.below(5000);
    store->latency_ms_max = clock.one_in(4) ? 20 : 300;
    end_ = has("the consumer loses its socket", 6)        ? End::lost_socket
           : has("the consumer closes its connection", 5) ? End::connection_close
           : has("the consumer closes its channel", 4)    ? End::channel_close
                                                          : End::cancel;
    stays_ = end_ == End::cancel && has("the consumer stays behind its cancel", 2);
    choose_refusal();
    is_store_away_ = has("the store stays away", 6);
    choose_feed();
  }

  ~RefusedParksStory() { sidecar.reset(); }  // its sessions report their last events to this class

  // Empty: all is well.
  std::string play() {
    start("", "", [this](const MessageEvent& event) { on_event(event); });
    broker.on_settled = [this](const Message& message, const Broker::Peer&, Broker::Settled) {
      item_of(message).is_sent = true;
    };
    broker.on_routed = [this](const Message& message, const std::string& to) { on_parked(message, to); };
    broker.on_refused = broker.on_confirm_lost = [](const Message&) {};
    client_.emplace(clock, *sidecar, "consumer", user,
                    Client::Calls{[this] {
                                    client_->send(joined({named(1, proto::method::channel_open, ""),
                                                          consume(1, queue, queue, true)}));
                                  },
                                  [this](const proto::Frame& frame) { on_frame(frame); }, [] {},
                                  [this] { has_ended_ = true; }});
    play_until_rest([this] { return has_ended_ ? "" : "the consumer's connection does not end"; });
    if (clock.fault.empty()) judge();
    return clock.fault;
  }

 private:
  static constexpr const char *queue = "mail.feed", *user = "user";
  static constexpr uint64_t end_ms = 400;
  // It outlasts a refusal that passes, and the longest pause between two tries of a park.
  static constexpr uint64_t stay_ms = 20'000;
  static constexpr size_t allowance_bytes = size_t{4} << 20;

  enum class End : uint8_t { cancel, channel_close, connection_close, lost_socket };
  enum class Refusal : uint8_t { none, full_queue, no_permission };
  struct Item {
    enum class Form : uint8_t { plain, inline_frame, claim, claim_without_size, claim_without_payload };

    std::string id, payload;
    Form form;
    uint64_t enqueued_ms;
    std::string body{};  // at the broker
    bool is_sent = false, is_handed = false, is_parked = false;
  };
  using Form = Item::Form;

  // --- traits ---

  void choose_refusal() {
    refusal_ = has("the parked queue is full", 2)     ? Refusal::full_queue
               : has("the broker takes each park", 6) ? Refusal::none
                                                      : Refusal::no_permission;
    if (refusal_ == Refusal::none) return;
    if (refusal_ == Refusal::no_permission) trait_names.insert("the user may only read");
    if (has("the topology is external", 3)) broker_keys = ", topology: external";
    if (has("the refusal begins behind the end", 4))
      refuses_from_ms_ = end_ms + clock.below(12 * broker.latency_ms_max);
    if (has("the refusal passes", 2))
      refuses_until_ms_ = end_ms + 12 * broker.latency_ms_max + clock.below(2000);
  }
  // Most of it is in bellhop at the end, or on its way there. A cancel parks from the first claim on that is
  // held, that says no size, or that exceeds the allowance.
  void choose_feed() {
    const bool has_missing = has("a payload is missing", 4);
    for (uint64_t left = 4 + clock.below(12); left > 0; --left) {
      constexpr std::array forms{Form::plain, Form::plain, Form::inline_frame,
                                 Form::claim, Form::claim, Form::claim_without_size};
      const Form form =
          has_missing && clock.one_in(4) ? Form::claim_without_payload : forms.at(clock.below(forms.size()));
      const size_t bytes = clock.one_in(4) ? 9000 : 0;
      const std::string id = "f" + std::to_string(feed_.size());
      const uint64_t after_ms = feed_.empty() ? clock.below(end_ms) : feed_.back().enqueued_ms;
      feed_.push_back({id, padded(id, bytes), form, after_ms + clock.below(end_ms - after_ms)});
    }
    if (end_ != End::cancel || !has("a payload is above the allowance", 16)) return;
    Item& large = feed_[clock.below(feed_.size())];
    large.form = Form::claim;
    large.payload = padded(large.id, allowance_bytes + 1);
  }

  // --- playing ---

  void plan_events() {
    for (Item& item : feed_) clock.after(item.enqueued_ms, [this, &item] { enqueue(item); });
    if (is_store_away_) {
      clock.after(clock.below(end_ms), [this] { store->health = Store::Health::away; });
      clock.after(end_ms + clock.below(3000), [this] { store->health = Store::Health::well; });
    }
    clock.after(refuses_from_ms_, [this] {
      if (refusal_ == Refusal::full_queue) broker.full.insert(".parked");
      if (refusal_ == Refusal::no_permission) broker.read_only_users.insert(user);
    });
    if (refuses_until_ms_ != 0) {
      clock.after(refuses_until_ms_, [this] {
        clock.note("the broker takes parks again");
        broker.full.clear();
        broker.read_only_users.clear();
      });
    }
    clock.after(end_ms, [this] { end_consumer(); });
  }
  void enqueue(Item& item) {
    Buffer fields;
    proto::put_field(fields, "own", item.id);
    item.body = item.payload;
    if (item.form == Form::inline_frame) item.body.insert(0, as_text(proto::claim_inline_prefix));
    if (item.form >= Form::claim) {
      using State = Store::Object::State;
      const std::string key = store->add(
          item.payload, epoch_ms(), item.form == Form::claim_without_payload ? State::missing : State::whole);
      item.body = as_text(claim_of(key));
      if (item.form != Form::claim_without_size) put_claim_headers(fields, store->claim(key), true);
    }
    Message message{"", queue, {}, item.body};
    const Buffer header = header_frame(1, item.body.size(), item.id, fields);
    put(message.header, proto::whole_frame(header).payload);
    message.is_mail = true;
    broker.enqueue(std::move(message));
  }
  void end_consumer() {
    clock.note("the consumer ends");
    switch (end_) {
      case End::cancel:
        return client_->send(cancel(1, queue));
      case End::channel_close:
        return client_->send(test::close(1, proto::reply::success, "bye"));
      case End::connection_close:
        return client_->close();
      case End::lost_socket:
        has_ended_ = true;
        return client_->leave(false);
    }
  }
  void on_frame(const proto::Frame& frame) {
    namespace method = proto::method;
    const uint32_t number = method_of(frame);
    clock.expect(arriving_.has_value() == (number == 0), "the consumer gets a frame out of turn");
    if (number == 0) {
      if (arriving_ && arriving_->add(frame)) on_handed(*std::exchange(arriving_, std::nullopt));
    } else if (number == method::basic_deliver) {
      const proto::Deliver deliver = proto::decode_deliver(frame.payload).value();
      arriving_.emplace(Message{"", std::string(deliver.routing_key)}).tag = deliver.delivery_tag;
    } else if (number == method::basic_consume_ok) {
      plan_events();
    } else if (number == method::basic_cancel_ok || number == method::channel_close_ok) {
      clock.note("the consumer's end is answered");
      is_answered_ = true;
      clock.after(stays_ ? stay_ms : 0, [this] { client_->close(); });
    } else {
      clock.expect(number == method::channel_open_ok, "the consumer gets '" + shown(frame.raw) + "'");
    }
  }

  // --- checks ---

  Item& item_of(const Message& message) { return feed_.at(std::stoul(message.id().substr(1))); }
  static bool has_own_header(const Message& message) {
    const auto own = proto::find_field(message.properties().header_fields(), "own");
    return own && proto::field_string(*own) == message.id();
  }
  bool may_be_unreadable(const Item& item) const {
    return item.form == Form::claim_without_payload || store->history_of(item.payload).has_failed_read;
  }

  // Whether a known fault has upset the hand-over at a cancel.
  bool has_held_claim_at_cancel() {
    const auto was_withheld = [this](const Item& each) {
      return store->history_of(each.payload).has_failed_read;
    };
    return end_ == End::cancel && refusal_ != Refusal::none &&
           clock.excuses(std::ranges::any_of(feed_, was_withheld), known::held_at_cancel);
  }

  void on_event(const MessageEvent& event) {
    if (std::holds_alternative<event::Delivered>(event.what)) written_++;
    if (const auto* const failed = std::get_if<event::NotParked>(&event.what))
      clock.note(event.message().message_id + " is not parked: " + std::string(failed->park_error));
  }
  void on_handed(const Message& message) {
    Item& item = item_of(message);
    const bool is_restored = message.body == item.payload;
    clock.note("the consumer gets " + item.id + (is_restored ? "" : " as it stands"));
    clock.expect(!std::exchange(item.is_handed, true), item.id + " is handed over twice");
    clock.expect(!is_answered_ || has_held_claim_at_cancel(),
                 item.id + " follows the answer to its consumer's end");
    clock.expect(message.routing_key == queue && message.tag == std::stoul(item.id.substr(1)) + 1 &&
                     has_own_header(message) && (is_restored || message.body == item.body),
                 item.id + " is not handed over as it was sent");
    if (!is_restored) {
      // It has left its place for the park, so it may come late. A close waits for no fetch.
      return clock.expect(
          refusal_ != Refusal::none && (may_be_unreadable(item) || end_ == End::connection_close),
          item.id + " is handed over as it stands, although its payload can be read");
    }
    clock.expect(std::exchange(last_tag_, message.tag) < message.tag || has_held_claim_at_cancel(),
                 item.id + " is overtaken");
  }
  void on_parked(const Message& message, const std::string& to) {
    Item& item = item_of(message);
    clock.expect(!std::exchange(item.is_parked, true), item.id + " is parked twice");
    clock.expect(to == std::string(queue) + ".parked" && message.body == item.body && has_own_header(message),
                 item.id + " is not parked as it was sent");
  }
  void judge() {
    uint64_t handed = 0, missing = 0;
    for (const Item& item : feed_) {
      clock.expect(item.is_sent, item.id + " has stayed in its queue");
      clock.expect(!item.is_handed || !item.is_parked, item.id + " is both handed over and parked");
      handed += item.is_handed ? 1 : 0;
      if (item.is_handed || item.is_parked) continue;
      missing++;
      // Rule 23: what cannot be parked is handed over first.
      clock.expect(end_ != End::cancel ||
                       clock.excuses(refusal_ != Refusal::none && item.form == Form::claim_without_payload,
                                     known::unreadable_at_cancel) ||
                       has_held_claim_at_cancel(),
                   item.id + " is lost at the cancel");
    }
    const uint64_t unread = written_ - handed;
    clock.expect(unread == 0 || end_ == End::lost_socket, "the consumer has not had all that was written");
    clock.expect(missing == unread + sidecar->lost_no_ack(), std::to_string(missing - unread) +
                                                                 " are lost, and bellhop counts " +
                                                                 std::to_string(sidecar->lost_no_ack()));
    clock.expect(missing == unread || end_ == End::cancel ||
                     excuses_loss(clock, refusal_ != Refusal::none, manual::no_ack_losses),
                 "a delivery is lost, although the broker takes each park");
  }

  End end_ = End::cancel;
  Refusal refusal_ = Refusal::none;
  uint64_t refuses_from_ms_ = 0, refuses_until_ms_ = 0;  // the latter is 0 if the refusal lasts
  bool stays_ = false, is_store_away_ = false;
  std::vector<Item> feed_;

  std::optional<Client> client_;
  std::optional<Message> arriving_;
  bool is_answered_ = false, has_ended_ = false;
  uint64_t last_tag_ = 0;
  uint64_t written_ = 0;  // deliveries, to the consumer's socket
};

}  // namespace

PlayedStory play_refused_parks_story(uint64_t seed, const StoryOptions& options) {
  RefusedParksStory story(seed);
  return play_unless_skipped(story, story.clock, options);
}

}  // namespace bellhop::test::model

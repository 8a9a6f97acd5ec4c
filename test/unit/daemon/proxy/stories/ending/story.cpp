// Chooses the consumer, the incidents and the end of a story of an ending, and plays it.
#include "test/unit/daemon/proxy/stories/ending/story.h"

#include "daemon/pipeline/stamp.h"
#include "test/unit/daemon/proxy/stories/ending/consumer.h"
#include "test/unit/daemon/proxy/stories/one_step.h"

namespace bellhop::test::model {

namespace ending {

// Times in this class count from the start of the last consumer.
class EndingStory : public OneStepStory {
 public:
  explicit EndingStory(uint64_t seed) : OneStepStory(seed) {
    plan_.link_ms = 1 + clock.below(clock.one_in(2) ? 3 : 40);
    broker.latency_ms_max = plan_.link_ms;
    store->latency_ms_max = clock.one_in(2) ? 20 : 300;
    seed >= cancel_range_first_seed ? choose_cancel()
    : has("a step's timeout", 4)    ? choose_timeout()
    : has("the broker goes", 4)     ? choose_loss()
                                    : choose_close();
    if (!plan_.takes_jobs) return;
    plan_.replies = has("replies from a temporary queue", 3) ? Plan::Replies::temporary_queue
                    : has("direct replies", 2)               ? Plan::Replies::direct
                                                             : Plan::Replies::none;
    // Earlier versions give a direct reply the next delivery's tag.
    if (plan_.replies == Plan::Replies::direct) broker.version = {4, 3};
    plan_.is_feed_temporary = plan_.is_feed_temporary && plan_.replies == Plan::Replies::none;
    for (uint64_t left = 2 + clock.below(6); left > 0; --left) send_at(some_moment_ms(), job_queue);
  }

  ~EndingStory() { sidecar.reset(); }  // its sessions report their last events to this class

  // Empty: all is well.
  std::string play() {
    start(step_keys_, "", [this](const MessageEvent& event) { on_event(event); });
    deliveries_.emplace(clock, *store, *sidecar, plan_, times_);
    connect_checks();
    consumer_.emplace(clock, *sidecar, plan_, times_, *deliveries_);
    consumer_->on_consuming = [this] {
      for (const auto& [time_ms, event] : events_) clock.after(time_ms, event);
    };
    play_until_rest([this] { return consumer_->has_ended ? "" : "the consumer's connection does not end"; });
    if (clock.fault.empty()) deliveries_->judge();
    return clock.fault;
  }

 private:
  static constexpr uint64_t timeout_ms = 1000;
  static constexpr size_t backlog_bytes = size_t{12} << 10;  // of each message

  // --- traits ---

  void at(uint64_t time_ms, const std::string& what, Clock::Event event) {
    events_.emplace_back(time_ms, [this, what, event = std::move(event)] {
      clock.note(what);
      event();
    });
  }
  void send_at(uint64_t time_ms, std::string_view queue, size_t bytes = 0) {
    events_.emplace_back(time_ms, [this, queue, bytes] { send(queue, bytes); });
  }
  // Mostly one that is close to the end.
  uint64_t some_moment_ms() {
    const uint64_t near_ms =
        std::min(end_ms_, 2 * plan_.link_ms + (clock.one_in(2) ? 2 : store->latency_ms_max));
    return clock.one_in(3) ? clock.below(end_ms_)
                           : end_ms_ - near_ms + clock.below(near_ms + 3 * plan_.link_ms);
  }
  void add_feed() {
    plan_.feed_channel = clock.one_in(4) ? 2 : 1;
    plan_.is_feed_temporary = has("the feed's queue is temporary", 6);
    for (uint64_t left = 3 + clock.below(8); left > 0; --left) send_at(some_moment_ms(), feed_queue);
  }
  void add_store_trouble() {
    if (has("the store is slow", 4)) {
      events_.emplace_back(clock.below(end_ms_), [this] { store->latency_ms_max = 8000; });
    } else if (has("the store stays away", 2)) {
      const uint64_t from_ms = clock.below(end_ms_);
      at(from_ms, "the store fails", [this] { store->health = Store::Health::away; });
      at(from_ms + clock.below(clock.one_in(2) ? end_ms_ : 12'000), "the store is back",
         [this] { store->health = Store::Health::well; });
    }
  }
  // Most outlast the 10 s for which a session stays without a reason.
  void add_alarm() {
    const uint64_t for_ms = clock.one_in(4) ? clock.below(8000) : 12'000 + clock.below(12'000);
    at(end_ms_ - clock.below(100), "the broker has an alarm", [this, for_ms] { broker.raise_alarm(for_ms); });
    if (!has("the consumer publishes in the alarm", 4)) return;
    // The broker may then read no cancel, and goes on delivering.
    at(end_ms_ - clock.below(3 * plan_.link_ms), "the consumer publishes",
       [this] { consumer_->send_notice(); });
    for (int left = 4; left > 0; --left) send_at(end_ms_ + clock.below(10'000), feed_queue);
  }
  void lose_broker_at(uint64_t time_ms) {
    if (has("the broker closes its connections", 2))
      return at(time_ms, "the broker restarts", [this] { broker.restart(60'000); });
    at(time_ms, "the connections are cut", [this] { broker.cut([](const auto&) { return true; }); });
  }

  void choose_close() {
    end_ms_ = 300 + clock.below(1500);
    plan_.takes_jobs = has("a consumer of jobs closes", 3);
    if (!plan_.takes_jobs || !clock.one_in(4)) add_feed();
    if (!plan_.takes_jobs && has("a slow consumer has a backlog", 3)) add_backlog();
    if (!plan_.takes_jobs && plan_.read_ms == 0 && has("the link is full", 3)) fill_link();
    if (has("no delivery is a claim", plan_.read_ms != 0 ? 3 : 10)) one_claim_in_ = 0;
    add_store_trouble();
    if (!clock.one_in(3) && has("the broker has an alarm", 1)) add_alarm();
    events_.emplace_back(end_ms_, [this] { consumer_->close(); });
    const uint64_t later_ms = end_ms_ + 1 + clock.below(clock.one_in(2) ? 100 : 8000);
    if (has("the sidecar is drained behind the close", 12)) {
      at(later_ms, "the sidecar gets SIGTERM", [this] { sidecar->sigterm(); });
    } else if (has("the broker goes behind the close", 16)) {
      lose_broker_at(later_ms);
    }
  }
  // The consumer needs up to 9 s for it. The longer ones fill bellhop's buffers, so that the broker is not
  // read.
  void add_backlog() {
    const uint64_t count = clock.one_in(2) ? 6 + clock.below(10) : 30 + clock.below(40);
    plan_.read_ms = (500 + clock.below(8500)) / (count + 10);
    broker.socket_bytes = 2 * backlog_bytes;
    one_claim_in_ = count / 3;
    const uint64_t sent_ms = end_ms_ - clock.below(200);
    for (uint64_t left = count; left > 0; --left) send_at(sent_ms, feed_queue, backlog_bytes);
  }
  // The feed's last messages trickle in, and the cancel's answer stands behind them.
  void fill_link() {
    const uint64_t from_ms = end_ms_ - clock.below(200);
    events_.emplace_back(from_ms, [this] { trickle_ms_ = 100 + clock.below(700); });
    for (int left = 10; left > 0; --left) send_at(from_ms, feed_queue);
    events_.emplace_back(from_ms, [this] { trickle_ms_ = 0; });
  }
  // Most of the backlog is still in bellhop at the cancel, or on its way there.
  void choose_cancel() {
    end_ms_ = 300 + clock.below(300);
    plan_.feed_channel = 1;
    plan_.read_ms = 1 + clock.below(100);
    one_claim_in_ = 0;
    const size_t claim_bytes = has("the backlog is above the allowance", 2) ? 600'000 : 150'000;
    const uint64_t sent_ms = end_ms_ - clock.below(3 * plan_.link_ms);
    for (uint64_t left = 16 + clock.below(10); left > 0; --left) {
      const size_t bytes = clock.one_in(4) ? 0 : claim_bytes - clock.below(claim_bytes / 4);
      events_.emplace_back(sent_ms, [this, bytes] { enqueue(feed_queue, bytes, bytes != 0); });
    }
    if (has("the consumer cancels twice", 4))
      events_.emplace_back(end_ms_, [this] { consumer_->cancel_feed(); });
    events_.emplace_back(end_ms_, [this] { consumer_->cancel_feed(); });
  }
  void choose_loss() {
    end_ms_ = 300 + clock.below(1500);
    plan_.takes_jobs = has("a consumer of jobs loses its broker", 2);
    add_feed();
    add_store_trouble();
    lose_broker_at(end_ms_);
  }
  // The first job comes at once, and needs no store.
  void choose_timeout() {
    end_ms_ = timeout_ms + 100 + plan_.link_ms;
    plan_.takes_jobs = plan_.hangs = true;
    step_keys_ = ", timeout: 1s";
    if (!clock.one_in(4)) step_keys_ += ", retry: [2s]";
    if (has("on_timeout: close_connection", 2)) step_keys_ += ", on_timeout: close_connection";
    broker.joins_acks = true;
    broker.confirm_ms_max = clock.one_in(2) ? 5 : 400;
    events_.emplace_back(0, [this] { enqueue(job_queue, 0, false); });
    if (clock.one_in(2)) add_feed();
    if (clock.one_in(2)) add_store_trouble();
    if (has("the broker has an alarm", 5)) add_alarm();
  }

  // --- playing ---

  void send(std::string_view queue, size_t bytes = 0) {
    enqueue(queue, bytes, one_claim_in_ != 0 && clock.one_in(one_claim_in_));
  }
  void enqueue(std::string_view queue, size_t bytes, bool is_claim) {
    const bool is_job = queue == job_queue;
    const std::string id = (is_job ? "j" : queue == feed_queue ? "f" : "r") + std::to_string(++last_id_);
    std::string body = padded(id, bytes);
    Buffer fields = is_job ? slip_fields("run of " + id) : Buffer();
    if (is_claim) {
      const std::string key = store->add(body);
      body = as_text(claim_of(key));
      put_claim_headers(fields, store->claim(key), true);
    }
    Message message{is_job ? "p" : "", is_job ? "one" : std::string(queue), {}, body};
    const Buffer header = header_frame(1, body.size(), id, fields);
    put(message.header, proto::whole_frame(header).payload);
    message.is_mail = !is_job;
    broker.enqueue(std::move(message));
  }
  // More deliveries cross the close that follows a timeout.
  void on_event(const MessageEvent& event) {
    const auto* const answered = std::get_if<event::Answered>(&event.what);
    if (answered == nullptr || answered->how != WorkEnd::unanswered || times_.timed_out_ms != never) return;
    clock.note("a job times out");
    times_.timed_out_ms = clock.now_ms;
    for (const std::string_view queue : {job_queue, job_queue, feed_queue})
      clock.after(clock.below(clock.one_in(2) ? plan_.link_ms : 200), [this, queue] { send(queue); });
  }
  // The link's delay is exact, so that the checks know when each delivery arrives.
  void watch_link(const Broker::Peer& peer) {
    deliveries_->link = &peer;
    peer.wire->delay_to_peer_ms = [this] { return plan_.link_ms; };
    peer.wire->delay_from_peer_ms = [this, &peer] {
      arrives_ms_ = std::max(arrives_ms_, clock.now_ms + plan_.link_ms) + trickle_ms_;
      if (const auto forgotten = std::exchange(forgotten_, std::nullopt))
        deliveries_->on_sent(*forgotten, arrives_ms_);
      for (const auto& [id, channel] : peer.channels) {
        if (!channel.unsettled.empty())
          deliveries_->on_sent(channel.unsettled.rbegin()->second.second, arrives_ms_);
      }
      return arrives_ms_ - clock.now_ms;
    };
  }
  // Direct replies come from a plain queue here, so that they can be late or be claims.
  bool takes_frame(Broker::Peer& peer, const proto::Frame& frame) {
    if (peer.is_bellhops()) return false;
    if (deliveries_->link == nullptr) watch_link(peer);
    const uint32_t number = method_of(frame);
    if (number == proto::method::basic_publish && frame.channel == 1) {
      times_.publish_ms = clock.now_ms;
      if (broker.has_alarm()) times_.blocking_publish_ms = std::min(times_.blocking_publish_ms, clock.now_ms);
    }
    if (number == proto::method::channel_close && frame.channel == 1)
      send(job_queue);  // it crosses the close
    if (number != proto::method::basic_consume ||
        proto::decode_consume(frame.payload).value().queue != Broker::reply_queue)
      return false;
    const std::string tag(reply_queue);
    peer.channels.at(frame.channel).plain_consumers[tag] = {tag, true};
    peer.wire->write(named(frame.channel, proto::method::basic_consume_ok, tag));
    return true;
  }
  void connect_checks() {
    broker.takes_frame = [this](Broker::Peer& peer, const proto::Frame& frame) {
      return takes_frame(peer, frame);
    };
    broker.on_settled = [this](const Message& message, const Broker::Peer&, Broker::Settled how) {
      message.is_mail ? void(forgotten_ = message) : deliveries_->on_job_settled(message, how);
    };
    broker.on_routed = [this](const Message& message, const std::string& to) {
      if (to != "calls") return deliveries_->on_routed(message, to);
      clock.after(clock.below(clock.one_in(2) ? 5 : 200), [this] { send(reply_queue); });
    };
    broker.on_confirm_lost = [this](const Message& message) { deliveries_->on_confirm_lost(message); };
  }

  Plan plan_;
  Times times_;
  std::string step_keys_;
  std::vector<std::pair<uint64_t, Clock::Event>> events_;
  uint64_t end_ms_ = 0;
  uint64_t one_claim_in_ = 3;  // 0: there is none
  uint64_t last_id_ = 0;
  uint64_t arrives_ms_ = 0,
           trickle_ms_ = 0;           // of the broker's latest write; and what each write adds to that
  std::optional<Message> forgotten_;  // the no_ack delivery that the broker is about to write
  std::optional<Deliveries> deliveries_;
  std::optional<Consumer> consumer_;
};

}  // namespace ending

PlayedStory play_ending_story(uint64_t seed, const StoryOptions& options) {
  ending::EndingStory story(seed);
  return play_unless_skipped(story, story.clock, options);
}

}  // namespace bellhop::test::model

#include "test/unit/daemon/proxy/stories/prefetch.h"

#include "test/unit/daemon/proxy/stories/client.h"
#include "test/unit/daemon/proxy/stories/one_step.h"

namespace bellhop::test::model {

class PrefetchStory : public OneStepStory {
 public:
  explicit PrefetchStory(uint64_t seed) : OneStepStory(seed) {
    broker.version = {clock.one_in(2) ? 3 : 4, 0};
    prefetch_ = has("the worker has a prefetch of 1", 4) ? 1 : 2 + clock.below(job_count_);
    if (has("a job hangs", 2)) hanging_job_ = id_of(1 + clock.below(job_count_));
  }

  // Empty: all is well.
  std::string play() {
    start(", retry: [1s]", ", two", nullptr);
    broker.on_settled = [](const Message&, const Broker::Peer&, Broker::Settled) {};
    broker.on_routed = [this](const Message& message, const std::string& to) { on_routed(message.id(), to); };
    for (uint64_t job = 1; job <= job_count_; ++job) {
      const Buffer header = header_frame(1, 3, id_of(job), slip_fields("run of " + id_of(job)));
      broker.enqueue({"p", "one", {std::from_range, proto::whole_frame(header).payload}, "job"});
    }
    worker_.emplace(clock, *sidecar, "worker", "user",
                    Client::Calls{[this] { consume_jobs(); },
                                  [this](const proto::Frame& frame) { on_frame(frame); }, [] {}, [] {}});
    watch_timeouts();
    play_until_rest(
        [this] { return ended_.size() < job_count_ ? "a job has not ended" : broker.what_waits(); });
    const bool advises = sidecar->losses_of(LossKind::prefetch_timeout) != 0;
    clock.expect(!advises || prefetch_ != 1, "`status` advises a prefetch below 1");
    clock.expect(advises || !has_lost_jobs_ || !hanging_job_.empty(), "`status` advises no smaller prefetch");
    return clock.fault;
  }

 private:
  static constexpr uint64_t timeout_ms = 1000, job_ms_max = 400, tick_ms = 50;

  static std::string id_of(uint64_t job) { return "job " + std::to_string(job); }

  void on_routed(const std::string& id, const std::string& to) {
    if (to != "wait") ended_.insert(id);
    clock.expect((to == "p.two") == (id != hanging_job_), id + " goes to " + to);
    if (id == hanging_job_)
      clock.expect(hangs_ > charged_attempts_++, id + " loses an attempt in which it has not run");
  }
  void watch_timeouts() {
    bool is_overdue = false;
    broker.for_each_unsettled(
        [&](const Message& each) { is_overdue |= each.delivered_ms + timeout_ms <= clock.now_ms; });
    if (is_overdue) broker.time_out(worker_->name, channel_);
    clock.set_timer(tick_ms, [this] { watch_timeouts(); });
  }

  void consume_jobs() {
    Buffer frames = named(++channel_, proto::method::channel_open, "");
    proto::put_qos(frames, channel_, static_cast<uint16_t>(prefetch_));
    worker_->send(joined({frames, consume(channel_, broker.queue, "c")}));
  }
  // With its channel it gives up all its jobs, and begins again on another.
  void on_frame(const proto::Frame& frame) {
    const uint32_t number = method_of(frame);
    if (number == proto::method::channel_close) {
      worker_->send(method_frame(channel_, proto::method::channel_close_ok));
      has_lost_jobs_ |= !jobs_.empty();
      jobs_.clear();
      return consume_jobs();
    }
    if (number == proto::method::basic_deliver)
      jobs_.emplace_back().tag = proto::decode_deliver(frame.payload).value().delivery_tag;
    if (number == 0 && jobs_.back().add(frame) && jobs_.size() == 1) begin_job();
  }
  void begin_job() {
    clock.note("the worker begins " + jobs_.front().id());
    if (jobs_.front().id() == hanging_job_) return void(hangs_++);
    clock.after(1 + clock.below(job_ms_max), [this, channel = channel_] {
      if (channel != channel_) return;
      worker_->send(ack(channel_, jobs_.front().tag));
      jobs_.pop_front();
      if (!jobs_.empty()) begin_job();
    });
  }

  const uint64_t job_count_ = 4 + clock.below(16);
  uint64_t prefetch_ = 1;
  std::string hanging_job_;  // empty: there is none
  uint64_t hangs_ = 0, charged_attempts_ = 0;
  std::optional<Client> worker_;
  uint16_t channel_ = 0;
  bool has_lost_jobs_ = false;  // that it had not acknowledged when its channel was closed
  std::deque<Message> jobs_;    // it works on the first
  std::set<std::string> ended_;
};

PlayedStory play_prefetch_story(uint64_t seed, const StoryOptions& options) {
  PrefetchStory story(seed);
  return play_unless_skipped(story, story.clock, options);
}

}  // namespace bellhop::test::model

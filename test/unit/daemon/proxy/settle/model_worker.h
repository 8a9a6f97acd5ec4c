// A worker in a story. It works on one delivery at a time, in the way that the job's script says, and starts
// again whenever it loses its channel. It consumes on channel 1, which has confirms. Its other channels, some
// on a second connection, have none.
#pragma once

#include "daemon/pipeline/header_names.h"
#include "proto/routing_slip.h"
#include "test/unit/daemon/proxy/settle/model_sidecar.h"

namespace bellhop::test::model {

class Worker;

// One way to treat a delivery.
struct Habit {
  enum Effect : uint8_t {
    succeeds,
    resends,  // its framework's own retry, which costs no attempt
    fails,    // costs an attempt at most
    gives_up,
    ends_run
  };
  Effect effect;
  void (Worker::*act)();
  std::string_view name{};
};

// One run: what its workers are to do, and what they have done.
struct Job {
  std::deque<Habit> script;  // one for each delivery; the last one is repeated
  int64_t successes = 0, failures = 0, attempt = 1;
  size_t spare_copies = 0;  // that at-least-once allows
  bool is_given_up = false, is_ended = false, hops_elsewhere = false;
};

// What the workers of a story share.
struct Work {
  std::map<std::string, Job> jobs;
  std::string queue;
  bool changes_payload = false, is_transactional = false, is_split = false;
  bool is_prompt = true;  // nothing gives bellhop a reason to hold a delivery
  size_t stops_left = 0, ends = 0;
  void (Worker::*stop)() = nullptr;
};

class Worker {
 public:
  Worker(Clock& clock, Sidecar& sidecar, Work& work, std::string name)
      : sidecar(sidecar), clock_(clock), work_(work), name_(std::move(name)) {
    start_later();
  }

  // --- steps with advance: ack ---
  void acks() { finish(ack(1, tag_)); }
  void acks_multiple() { finish(ack(1, tag_, true)); }
  void queues_next_page() {
    const std::string page = job_ + " page 2";
    const auto [found, is_new] =
        work_.jobs.try_emplace(page, Job{{{Habit::succeeds, &Worker::acks, "acks"}}});
    found->second.failures = work_.jobs.at(job_).failures;  // it copies the attempt's number too
    if (!is_new) found->second.spare_copies++;
    publish_confirmed(copy(1, "", work_.queue, page));
    acks();
  }

  // --- steps with advance: reply ---
  void replies_and_acks() {
    if (has_ticket()) publish_confirmed(reply(1));
    acks();
  }
  void replies_on_another_channel() {
    if (has_ticket()) say(reply(open_channel(*first_)));
    acks();
  }
  void acks_and_replies() {
    say(ack(1, tag_));
    later(std::array{0U, 5U, 100U}.at(clock_.below(3)), [this] {
      if (has_ticket()) publish_confirmed(reply(1));
      finish();
    });
  }
  void acks_without_reply() { finish(ack(1, tag_), false); }
  void replies_with_error() {
    Buffer fields;
    proto::put_field(fields, "acemq-error", "no");
    publish_confirmed(reply(1, fields));
    acks();
  }
  void dies_in_its_reply() {
    say(half_of(reply(1)));
    dies();
  }

  // --- steps with advance: publish ---
  void hops() { hop_or_requeue(hop(1, tag_), {}); }
  void hops_with_offset() {
    // A small one would name another delivery with the same run and message id, which nobody could notice.
    const bool has_twins = input_.properties().text(proto::message_id) == "book";
    hop_or_requeue(hop(1, tag_ + std::array{1000U, 1U, 2U}.at(clock_.below(has_twins ? 1 : 3))), {});
  }
  void hops_and_acks_when_confirmed() { hop_or_requeue(hop(1, {}), ack(1, tag_)); }
  void hops_and_acks() {
    publish_confirmed(hop(1, {}));
    acks();
  }
  void hops_on_another_channel() { hop_elsewhere(*first_, {}); }
  void hops_on_another_connection() { hop_elsewhere(second(), {}); }
  void hops_with_tag_on_another_channel() { hop_elsewhere(*first_, tag_); }
  void hops_with_tag_on_another_connection() { hop_elsewhere(second(), tag_); }
  void acks_ahead_of_another_channel() { ack_before_hop(*first_); }
  void acks_ahead_of_another_connection() { ack_before_hop(second()); }
  void hops_and_commits() {
    work_.jobs.at(job_).hops_elsewhere = true;
    say(hop(open_channel(*first_), {}));
    finish(joined({ack(1, tag_), method_frame(1, proto::method::tx_commit)}));
  }
  void hops_and_loses_a_notice() {
    publish_confirmed(hop(1, {}), [this](bool is_acked) {
      if (!is_acked) return later(1000, [this] { requeues(); });
      const uint16_t side = open_channel(*first_);
      say(joined({copy(side, "bellhop.route", "missing", "notice"), copy(side, "audit", "", "notice")}));
      acks();
    });
  }
  void hops_with_new_run_id() {
    Buffer fields;
    if (input_.properties().has(proto::message_id))
      proto::put_field(fields, proto::slip_id_header, "new " + job_);
    proto::put_field(fields, ack_header, static_cast<int64_t>(tag_));
    hop_or_requeue(copy(1, "bellhop.next", "", work_.changes_payload ? job_ + " done" : "", fields), {});
  }
  // The second hop is that of a handler from before a reconnect.
  void hops_twice() {
    publish_confirmed(hop(1, tag_), [this](bool is_acked) {
      if (!is_acked) return later(1000, [this] { requeues(); });
      work_.jobs.at(job_).spare_copies++;
      publish_confirmed(hop(1, tag_), [this](bool) { finish(); });
    });
  }
  // A handler from before a reconnect names a tag that is now another run's.
  void hops_for_a_lost_delivery() {
    Buffer fields;
    proto::put_field(fields, proto::slip_id_header, "lost");
    proto::put_field(fields, ack_header, static_cast<int64_t>(tag_));
    HeaderRewrite edits(input_.properties());
    edits.message_id = "lost";
    const Buffer header = std::exchange(input_.header, edits.payload().value());
    publish_confirmed(copy(1, "bellhop.next", "", work_.changes_payload ? "job lost done" : "", fields),
                      [this, header](bool is_acked) {
                        input_.header = header;
                        clock_.expect(!is_acked,
                                      "the hop of another run is confirmed with the tag of " + job_);
                        hops();
                      });
  }
  void hops_with_changed_payload() {
    Buffer fields;
    proto::put_field(fields, ack_header, static_cast<int64_t>(tag_));
    hop_or_requeue(copy(1, "bellhop.next", "", job_ + " done", fields), {});
  }

  // --- a framework's own retries ---
  void resends() {
    publish_confirmed(copy(1, "", work_.queue, input_.body));
    acks();
  }
  void resends_on_another_connection() {
    say(copy(open_channel(second()), input_.exchange, input_.routing_key, input_.body), second());
    acks();
  }
  void resends_with_delay() {
    publish_confirmed(copy(1, Broker::delay_exchange, work_.queue, input_.body));
    rejects();
  }

  // --- failures ---
  void nacks() { finish(requeue(tag_, false)); }
  void requeues() { finish(requeue(tag_, true)); }
  void rejects() {
    Buffer frame;
    proto::put_reject(frame, 1, tag_, false);
    finish(frame, false);  // it may wait for a resend
  }
  void copies_failure() {
    publish_confirmed(copy(1, "errors", "errors", input_.body));
    acks();
  }
  void acks_ahead_of_failure_copy() {
    say(ack(1, tag_));
    say(copy(open_channel(second()), "errors", "errors", input_.body), second());
    finish();
  }
  void asks_for_retry() { send_verdict("bellhop.retry"); }
  void asks_to_fail() { send_verdict("bellhop.fail"); }
  void nacks_and_exits() {
    say(requeue(tag_, false));
    stop(true, true);
  }
  void hangs() {}
  void dies() { leave(false); }
  void closes_channel() {
    is_working_ = true;
    say(close(1, 200, "bye"));
  }

  // --- orderly stops, between two jobs ---
  void stops_with_rejects_first() { stop(true, true); }
  void stops_with_nacks_last() { stop(false, false); }
  void stops_with_rejects_last() { stop(false, true); }

  // Its process ends, and another one starts.
  void leave(bool is_orderly) {
    work_.ends++;
    flush();
    for (Connection* connection : {std::exchange(first_, nullptr), std::exchange(second_, nullptr)}) {
      if (connection != nullptr) connection->leave(is_orderly);
    }
    start_later();
  }
  std::string what_waits() const {
    if (!confirms_.empty()) return name_ + " waits for a confirm";
    return is_working_ ? name_ + " is not done with " + job_ : "";
  }

  Sidecar& sidecar;

 private:
  // Less than the second after which a session with deliveries looks at them anyway.
  static constexpr uint64_t settled_within_ms = 700;

  void start_later() {
    life_++;
    inbox_.clear();
    confirms_.clear();
    last_publish_ = 0;
    last_channel_ = 0;
    is_working_ = false;
    stop_rejects_.reset();
    later(1 + clock_.below(100), [this] {
      if (!sidecar.is_listening()) return start_later();
      first_ = &connect(true);
      Buffer frames;
      if (work_.is_transactional) {
        frames = method_frame(open_channel(*first_), proto::method::tx_select);
      } else {
        proto::put_empty_method(frames, proto::method::confirm_select, open_channel(*first_), 1);
      }
      proto::put_qos(frames, 1, prefetch_);
      say(joined({frames, consume(1, work_.queue, "c")}));
    });
  }
  void later(uint64_t ms, const Clock::Event& event) {
    clock_.after(ms, [this, life = life_, event] {
      if (life == life_) event();
      flush();
    });
  }
  Connection& connect(bool is_first) {
    return sidecar.connect([this, life = life_, is_first](const Buffer& frames) {
      for (Bytes rest = frames; life == life_ && !rest.empty();) {
        const proto::Frame frame = proto::split_frame(rest, 4096).frame;
        rest = rest.subspan(frame.raw.size());
        on_frame(is_first ? *first_ : *second_, frame);
      }
      flush();
    });
  }
  Connection& second() { return *(second_ != nullptr ? second_ : second_ = &connect(false)); }
  // Each publish gets a new one, because a channel that is closing would discard it.
  uint16_t open_channel(Connection& connection) {
    Buffer frame;
    proto::put_empty_method(frame, proto::method::channel_open, ++last_channel_, 1);
    say(frame, connection);
    return last_channel_;
  }

  // Some workers' frames arrive in one read.
  void say(const Buffer& frames) { say(frames, *first_); }
  void say(const Buffer& frames, Connection& connection) {
    if (!batches_ || &connection != unsent_to_) flush();
    unsent_to_ = &connection;
    put(unsent_, frames);
  }
  void flush() {
    if (!unsent_.empty()) unsent_to_->send(std::exchange(unsent_, {}));
  }

  void on_frame(Connection& connection, const proto::Frame& frame) {
    namespace method = proto::method;
    const uint32_t number = frame.type == proto::frame_method ? proto::method_number(frame.payload) : 0;
    if (number == 0) {
      if (arriving_.second.add(frame)) on_delivery();
    } else if (number == method::basic_deliver) {
      const proto::Deliver deliver = proto::decode_deliver(frame.payload).value();
      arriving_ = {deliver.delivery_tag, {std::string(deliver.exchange), std::string(deliver.routing_key)}};
    } else if (number == method::basic_ack || number == method::basic_nack) {
      on_confirm(proto::decode_settle(frame.payload).value(), number == method::basic_ack);
    } else if (number == method::basic_cancel_ok) {
      closes_channel();
    } else if (number == method::channel_close) {
      const std::string text(proto::decode_close(frame.payload).value().reply_text);
      clock_.note(name_ + " loses channel " + std::to_string(frame.channel) + ": " + text);
      clock_.expect(frame.channel != 1 || may_lose_channel_,
                    "a worker that did no wrong loses its channel: " + text);
      say(method_frame(frame.channel, method::channel_close_ok), connection);
      if (frame.channel == 1) leave(true);
    } else if (number == method::channel_close_ok) {
      leave(true);
    } else if (number == method::connection_close) {
      clock_.note(name_ + " loses a connection");
      leave(false);
    }
  }
  void on_confirm(const proto::Settle& confirm, bool is_acked) {
    clock_.expect(confirms_.contains(confirm.delivery_tag), "a publish is confirmed twice");
    for (uint64_t tag = confirm.multiple ? 1 : confirm.delivery_tag; tag <= confirm.delivery_tag; ++tag) {
      const auto awaited = confirms_.extract(tag);
      if (awaited && !is_acked) clock_.note(name_ + " gets a nack");
      if (awaited && awaited.mapped()) awaited.mapped()(is_acked);
    }
  }
  void on_delivery() {
    if (stop_rejects_) return say(requeue(arriving_.first, *stop_rejects_));
    inbox_.push_back(arriving_);
    take_next();
  }

  void take_next() {
    if (is_working_ || inbox_.empty()) return;
    is_working_ = true;
    std::tie(tag_, input_) = inbox_.front();
    inbox_.pop_front();
    job_ = input_.body.empty() ? std::string(input_.properties().text(proto::correlation_id)) : input_.body;
    if (!work_.jobs.contains(job_)) return clock_.expect(false, "a worker gets '" + job_ + "'");
    later(clock_.below(30), [this] { act(work_.jobs.at(job_)); });
  }
  void act(Job& job) {
    const Habit habit = job.script.front();
    if (job.script.size() > 1) job.script.pop_front();
    const auto field = proto::find_field(input_.properties().header_fields(), attempt_header);
    const int64_t attempt = field ? proto::field_integer(*field).value() : 1;
    job.attempt = std::max(job.attempt, attempt);
    if (habit.effect == Habit::succeeds) job.successes++;
    if (habit.effect == Habit::fails) job.failures++;
    if (habit.effect == Habit::gives_up) job.is_given_up = true;
    if (habit.effect == Habit::ends_run) job.is_ended = true;
    may_lose_channel_ = habit.act == &Worker::hangs || habit.act == &Worker::hops_with_changed_payload;
    clock_.note(name_ + " has " + job_ + " (tag " + std::to_string(tag_) + ", attempt " +
                std::to_string(attempt) + ") and " + std::string(habit.name));
    (this->*habit.act)();
  }
  // The worker's last word on this delivery.
  void finish(const Buffer& frames = {}, bool is_due_at_once = true) {
    say(frames);
    if (is_due_at_once && work_.is_prompt) {
      clock_.after(settled_within_ms, [this, &channels = first_->peer.channels, tag = tag_, job = job_] {
        clock_.expect(!channels.contains(1) || !channels.at(1).unsettled.contains(tag),
                      job + " is still unsettled long after its worker's last word");
      });
    }
    is_working_ = false;
    if (work_.stops_left == 0 || !clock_.one_in(2)) return take_next();
    work_.stops_left--;
    (this->*work_.stop)();
  }
  void stop(bool requeues_first, bool by_reject) {
    clock_.note(name_ + " stops in order, with " + std::to_string(inbox_.size()) + " prefetched");
    stop_rejects_ = by_reject;
    if (!requeues_first) say(cancel(1, "c"));
    for (const auto& [tag, message] : std::exchange(inbox_, {})) say(requeue(tag, by_reject));
    if (requeues_first) say(cancel(1, "c"));
  }

  static Buffer requeue(uint64_t tag, bool by_reject) {
    Buffer frame;
    if (by_reject) proto::put_reject(frame, 1, tag, true);
    if (!by_reject) proto::put_nack(frame, 1, tag, false, true);
    return frame;
  }
  // A publish with the input's properties.
  Buffer copy(uint16_t channel, std::string_view exchange, std::string_view key, const std::string& body,
              const Buffer& fields = {}) const {
    Buffer method;
    proto::put_publish(method, channel, {exchange, key});
    return joined({method, input_.content(channel, body, fields)});
  }
  Buffer hop(uint16_t channel, std::optional<uint64_t> tag) const {
    Buffer fields;
    if (tag) proto::put_field(fields, ack_header, static_cast<int64_t>(*tag));
    return copy(channel, "bellhop.next", "", work_.changes_payload ? job_ + " done" : "", fields);
  }
  // A sidecar with another file leaves the caller's address, and an answer to that is no matter of the run's.
  bool has_ticket() const { return input_.properties().text(proto::reply_to).starts_with("bellhop."); }
  Buffer reply(uint16_t channel, const Buffer& fields = {}) const {
    return publish(channel, "", input_.properties().text(proto::reply_to), job_ + " done", false, {}, fields);
  }
  void publish_confirmed(const Buffer& frames, std::function<void(bool is_acked)> then = {}) {
    confirms_[++last_publish_] = std::move(then);
    say(frames);
  }
  // As the manual says, it pauses before the requeue.
  void hop_or_requeue(const Buffer& frames, const Buffer& when_confirmed) {
    publish_confirmed(frames, [this, when_confirmed](bool is_acked) {
      if (is_acked) return finish(when_confirmed);
      later(1000, [this] { requeues(); });
    });
  }
  void hop_elsewhere(Connection& connection, std::optional<uint64_t> tag) {
    work_.jobs.at(job_).hops_elsewhere = true;
    say(hop(open_channel(connection), tag), connection);
    acks();
  }
  void ack_before_hop(Connection& connection) {
    work_.jobs.at(job_).hops_elsewhere = true;
    const uint16_t channel = open_channel(connection);
    say(ack(1, tag_));
    later(std::array{0U, 100U, 1000U}.at(clock_.below(3)), [this, &connection, channel] {
      say(hop(channel, {}), connection);
      finish();
    });
  }
  void send_verdict(std::string_view exchange) {
    Buffer fields;
    proto::put_field(fields, ack_header, static_cast<int64_t>(tag_));
    publish_confirmed(publish(1, exchange, "", "", false, {}, fields));
    finish();
  }

  Clock& clock_;
  Work& work_;
  const std::string name_;
  const uint16_t prefetch_ = work_.is_split ? 32 : clock_.one_in(3) ? 1 : 4;
  const bool batches_ = clock_.one_in(2);
  uint64_t life_ = 0;  // counts its processes
  Connection *first_ = nullptr, *second_ = nullptr, *unsent_to_ = nullptr;
  Buffer unsent_;
  uint16_t last_channel_ = 0;
  uint64_t last_publish_ = 0;
  std::map<uint64_t, std::function<void(bool)>> confirms_;
  std::pair<uint64_t, Message> arriving_;  // with its tag
  std::deque<std::pair<uint64_t, Message>> inbox_;
  std::optional<bool> stop_rejects_;  // set while it stops: how it requeues
  bool is_working_ = false, may_lose_channel_ = false;
  // The delivery that it works on.
  uint64_t tag_ = 0;
  Message input_;
  std::string job_;
};

}  // namespace bellhop::test::model

// The client in a story of an ending. Its handler works on one job at a time, and may call a service and wait
// for the replies before it acknowledges the job. It reads until its connection has ended.
#pragma once

#include "test/unit/daemon/proxy/stories/ending/deliveries.h"

namespace bellhop::test::model::ending {

class Consumer {
 public:
  static constexpr const char* name = "consumer";

  Consumer(Clock& clock, Sidecar& sidecar, const Plan& plan, Times& times, Deliveries& deliveries)
      : client(clock, sidecar, name, "user",
               {[this] { open_channels(); }, [this](const proto::Frame& frame) { on_frame(frame); }, [] {},
                [this] { has_ended = true; }}),
        clock_(clock),
        plan_(plan),
        times_(times),
        deliveries_(deliveries) {
    if (plan.hangs) client.provoked_code = proto::reply::connection_forced;
    client.wire->on_frame = [this, pass_on = client.wire->on_frame](const proto::Frame& frame) {
      if (times_.close_ok_ms != never) return deliveries_.on_frame_behind_close_ok(frame);
      if (method_of(frame) == proto::method::connection_close_ok) deliveries_.on_close_ok();
      pass_on(frame);
    };
  }

  // The broker blocks its connection for that, if it has an alarm.
  void send_notice() {
    if (is_usable()) client.send(publish(1, "", Broker::notice_queue, "note"));
  }
  // It closes at the cancel-ok.
  void cancel_feed() {
    clock_.note("the consumer cancels its feed");
    times_.cancel_asked_ms = clock_.now_ms;
    client.send(cancel(plan_.feed_channel, feed_queue));
  }
  void close() {
    if (has_ended || std::min(times_.close_asked_ms, times_.told_ms) != never) return;
    clock_.note("the consumer closes its connection");
    times_.close_asked_ms = clock_.now_ms;
    client.close();
  }

  Client client;
  bool has_ended = false;
  std::function<void()> on_consuming;  // all its consumers have started

 private:
  bool is_usable() const { return !has_ended && std::min(times_.close_asked_ms, times_.told_ms) == never; }

  void open_channels() {
    Buffer frames;
    for (uint16_t id = 1; id <= std::max<uint16_t>(plan_.feed_channel, 1); ++id)
      put(frames, named(id, proto::method::channel_open, ""));
    proto::put_qos(frames, 1, 8);
    client.send(frames);
    if (plan_.replies == Plan::Replies::direct) start(1, Broker::reply_queue, reply_queue, false);
    if (plan_.replies == Plan::Replies::temporary_queue) start(1, reply_queue, reply_queue, true);
    if (plan_.feed_channel != 0) start(plan_.feed_channel, feed_queue, feed_queue, plan_.is_feed_temporary);
    if (plan_.takes_jobs) start(1, job_queue, job_queue, false);
    ask_next();
  }
  void start(uint16_t id, std::string_view queue, std::string_view tag, bool is_temporary) {
    if (is_temporary) {
      requests_.push_back(method_frame(id, proto::method::queue_declare, [queue](Buffer& out) {
        put_u16(out, 0);
        put_shortstr(out, queue);
        out.push_back(4);  // exclusive
        put_u32(out, 0);
      }));
    }
    requests_.push_back(consume(id, queue, tag, queue != job_queue));
  }
  void ask_next() {
    if (requests_.empty()) return on_consuming();
    client.send(requests_.front());
    requests_.pop_front();
  }

  void on_frame(const proto::Frame& frame) {
    namespace method = proto::method;
    const uint32_t number = method_of(frame);
    std::optional<Message>& arriving = arriving_[frame.channel];
    clock_.expect(arriving.has_value() == (number == 0), "the consumer gets a frame out of turn");
    if (number == 0) {
      if (arriving && arriving->add(frame)) on_delivery(*std::exchange(arriving, std::nullopt));
    } else if (number == method::basic_deliver) {
      const proto::Deliver deliver = proto::decode_deliver(frame.payload).value();
      arriving.emplace(Message{"", std::string(deliver.consumer_tag)}).tag = deliver.delivery_tag;
      arriving->channel = frame.channel;
    } else if (number == method::basic_consume_ok || number == method::queue_declare_ok) {
      ask_next();
    } else if (number == method::basic_cancel_ok) {
      times_.cancel_ok_ms = std::min(times_.cancel_ok_ms, clock_.now_ms);
      close();
    } else if (number == method::channel_close) {
      const std::string text(proto::decode_close(frame.payload).value().reply_text);
      clock_.note("the consumer loses a channel: " + text);
      clock_.expect(times_.timed_out_ms != never, "the consumer loses a channel: " + text);
      if (is_usable()) client.send(method_frame(frame.channel, method::channel_close_ok));
      close();
    } else if (number == method::connection_close) {
      times_.told_ms = clock_.now_ms;
      client.send(connection_close_ok());
    }
  }
  // Its routing key is the tag of its consumer.
  void on_delivery(const Message& message) {
    deliveries_.on_handed(message);
    if (plan_.read_ms != 0) {
      client.wire->pause_reading();
      clock_.after(plan_.read_ms, [this] { client.wire->resume_reading(); });
    }
    if (message.routing_key == reply_queue && --awaited_replies_ == 0) finish_job();
    if (message.routing_key != job_queue) return;
    jobs_.push_back(message.tag);
    if (jobs_.size() == 1) begin_job();
  }

  void begin_job() {
    clock_.after(1 + clock_.below(40), [this] {
      if (!is_usable()) return;
      if (plan_.replies == Plan::Replies::none) return finish_job();
      awaited_replies_ = 1 + clock_.below(3);
      for (uint64_t left = awaited_replies_; left > 0; --left) client.send(publish(1, "", "calls", "?"));
    });
  }
  void finish_job() {
    if (!is_usable() || plan_.hangs) return;
    deliveries_.on_client_ack(jobs_.front());
    client.send(ack(1, jobs_.front()));
    jobs_.pop_front();
    if (!jobs_.empty()) begin_job();
  }

  Clock& clock_;
  const Plan& plan_;
  Times& times_;
  Deliveries& deliveries_;
  std::deque<Buffer> requests_;
  std::map<uint16_t, std::optional<Message>> arriving_;  // by channel
  std::deque<uint64_t> jobs_;                            // their tags; it works on the first
  uint64_t awaited_replies_ = 0;
};

}  // namespace bellhop::test::model::ending

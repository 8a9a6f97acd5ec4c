// A session between a worker that a test plays and a model of the broker. The model has one queue, p.one,
// whose messages it delivers on channel 1. It answers all questions, and keeps whatever else is published.
#pragma once

#include <map>
#include <set>

#include "config/queue_names.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/header_names.h"
#include "proto/routing_slip.h"
#include "test/unit/daemon/proxy/rig.h"

namespace bellhop::test {

struct ModelMessage {
  std::string exchange, routing_key;
  Buffer header;  // the frame's payload
  std::string body;
  bool redelivered = false;

  Bytes fields() const { return proto::decode_content_header(header).value().header_fields(); }
  std::string text(std::string_view name) const { return std::string(header_text(fields(), name)); }
};

class WorkerRig : public Rig {
 public:
  static constexpr std::string_view queue = "p.one";

  // `keys` are the pipeline's, and `step_keys` those of its first step. The pipeline's `advance` is
  // `publish` unless `keys` has one.
  static std::string yaml(const std::string& keys, const std::string& step_keys = {}) {
    const std::string advance = keys.contains("advance:") ? "" : "advance: publish, ";
    return "pipelines: { p: { steps: [{ name: one, " + step_keys + " }, two], " + advance + keys + " } }\n";
  }
  explicit WorkerRig(const std::string& keys, const std::string& step_keys = {})
      : Rig(yaml(keys, step_keys)) {
    state->broker_version = {4, 3};
  }

  // A message of a new run enters the queue.
  void put_message(const std::string& id, std::string_view body = "job", std::string_view expiration = {}) {
    Buffer fields;
    proto::RoutingSlip::start_of({"one", "two"}, "run-" + std::to_string(++runs_)).value().to_headers(fields);
    const Buffer frame = header_frame(1, body.size(), id, fields);
    HeaderRewrite header(proto::decode_content_header(proto::whole_frame(frame).payload).value());
    if (!expiration.empty()) header.set(proto::expiration, expiration);
    ready.push_back({"p", "one", header.payload().value(), std::string(body)});
  }

  // A worker opens its channel and gets all that is ready.
  void start_worker() {
    open_with_confirms();
    is_channel_open = is_consuming = true;
    next_tag_ = 1;
    acknowledged_by_worker_.clear();
    client(consume(1, queue, "c"));
    broker(named(1, proto::method::basic_consume_ok, "c"));
    serve();
    deliver_ready();
  }
  void deliver_ready() {
    for (ModelMessage& message : std::exchange(ready, {})) {
      Buffer frames = method_frame(1, proto::method::basic_deliver, [&](Buffer& out) {
        put_shortstr(out, "c");
        put_u64(out, next_tag_);
        out.push_back(message.redelivered ? 1 : 0);
        put_shortstr(out, message.exchange);
        put_shortstr(out, message.routing_key);
      });
      proto::put_frame(frames, proto::frame_header, 1, message.header);
      put(frames, body_frame(1, message.body));
      unsettled[next_tag_++] = std::move(message);
      broker(frames);
    }
    serve();
  }

  // What the worker does. The broker answers all that follows.
  void say(const Buffer& frames) {
    client(frames);
    serve();
  }
  void acknowledge(uint64_t tag) {
    acknowledged_by_worker_.insert(tag);
    say(ack(1, tag));
  }
  void nack(uint64_t tag, bool requeue = true) {
    Buffer frame;
    proto::put_nack(frame, 1, tag, false, requeue);
    say(frame);
  }
  void reject(uint64_t tag, bool requeue = true) {
    Buffer frame;
    proto::put_reject(frame, 1, tag, requeue);
    say(frame);
  }
  void hop(uint64_t tag, std::string_view body) {
    Buffer fields;
    proto::put_field(fields, ack_header, static_cast<int64_t>(tag));
    Buffer frames;
    proto::put_publish(frames, 1, {"bellhop.next", ""});
    put(frames, header_frame(1, body.size(), "result", fields));
    proto::put_body_frames(frames, 1, as_bytes(body), state->frame_bytes_max);
    say(frames);
  }
  // To the latest delivery. Without a body, the worker stops after the content header.
  void reply(std::optional<std::string_view> body) {
    const auto header = proto::decode_content_header(handed.back().header).value();
    Buffer frames = publish(1, "", header.text(proto::reply_to), body.value_or("?"));
    if (!body) frames.resize(frames.size() - 1 - proto::frame_overhead_bytes);
    say(frames);
  }
  void cancel_consumer() { say(cancel(1, "c")); }
  void close_channel() { say(close(1, 200, "bye")); }
  // Its socket ends. The session lingers until it is settled and has closed, and a new one takes its place.
  void vanish() {
    if (shared.drain.phase != EndPhase::serving) drain();
    lose_client();
    for (int waits = 0; serve(), !has_ended(); ++waits) {
      REQUIRE(waits < 100);
      pass_ms(100);
    }
    requeue_unsettled();
    held_confirms_.clear();
    new_session();
  }
  void pass_ms(uint64_t ms) {
    wait_ms(ms);
    serve();
  }

  // The retries' delays are over.
  void end_waits() {
    for (ModelMessage& message : std::exchange(waiting, {})) {
      message.exchange = config::return_exchange_of(queue);
      ready.push_back(std::move(message));
    }
  }
  void release_confirms() {
    holds_confirms = false;
    for (const Buffer& confirm : std::exchange(held_confirms_, {})) broker(confirm);
    serve();
  }
  // Answers what the session has sent, until it sends nothing more.
  void serve() {
    for (turn(); !broker_outbox.empty();) {
      for (const Buffer& frame : split(drained(broker_outbox))) on_frame(proto::whole_frame(frame));
    }
    for (const Buffer& frame : split(drained(client_outbox))) on_frame_for_worker(proto::whole_frame(frame));
  }

  std::vector<ModelMessage> ready, waiting, dead_letters, results;
  std::map<uint64_t, ModelMessage> unsettled;
  std::vector<ModelMessage> handed;  // as the worker got them
  std::vector<std::string> declared;
  size_t done = 0,
         dropped = 0;  // the worker's own acks, and the rejects without requeue that reached the broker
  size_t publishes_to_nack = 0;
  bool holds_confirms = false;
  bool is_channel_open = false, is_consuming = false;  // at the broker
  uint16_t closed_with = 0;                            // as the worker was told

 private:
  static Buffer drained(Outbox& outbox) {
    Buffer bytes;
    for (; !outbox.empty(); outbox.drop_front(outbox.front().size())) put(bytes, outbox.front());
    return bytes;
  }

  void on_frame_for_worker(const proto::Frame& frame) {
    if (frame.type == proto::frame_header) put(handed.back().header, frame.payload);
    if (frame.type == proto::frame_body) handed.back().body += as_text(frame.payload);
    if (frame.type != proto::frame_method) return;
    if (proto::method_number(frame.payload) == proto::method::basic_deliver) {
      const proto::Deliver deliver = proto::decode_deliver(frame.payload).value();
      handed.push_back(
          {std::string(deliver.exchange), std::string(deliver.routing_key), {}, {}, deliver.redelivered});
    } else if (proto::method_number(frame.payload) == proto::method::channel_close) {
      closed_with = proto::decode_close(frame.payload).value().reply_code;
      client(method_frame(1, proto::method::channel_close_ok));
    }
  }

  void on_frame(const proto::Frame& frame) {
    if (method_of(frame) == proto::method::connection_close) return broker(connection_close_ok());
    if (frame.channel != private_id) return on_channel_method(frame.payload);
    if (frame.type == proto::frame_method) return on_private_method(frame.payload);
    if (frame.type == proto::frame_header) put(published_.header, frame.payload);
    if (frame.type == proto::frame_body) published_.body += as_text(frame.payload);
    if (published_.body.size() == proto::decode_content_header(published_.header).value().body_bytes)
      on_published();
  }

  void on_channel_method(Bytes payload) {
    namespace method = proto::method;
    const uint32_t number = proto::method_number(payload);
    if (number == method::basic_cancel) {
      is_consuming = false;
      broker(named(1, method::basic_cancel_ok, "c"));
    } else if (number == method::channel_close) {
      requeue_unsettled();
      broker(method_frame(1, method::channel_close_ok));
    } else if (number == method::basic_ack || number == method::basic_nack ||
               number == method::basic_reject) {
      on_settle(proto::decode_settle(payload).value(), number == method::basic_ack);
    }
  }

  void on_settle(const proto::Settle& settle, bool is_ack) {
    auto message = unsettled.extract(settle.delivery_tag);
    INFO("tag " << settle.delivery_tag << " is settled once, on an open channel");
    REQUIRE((is_channel_open && !message.empty()));
    if (is_ack && unspent_confirms_ == 0) {
      INFO("only the worker may acknowledge what has no confirmed successor");
      REQUIRE(acknowledged_by_worker_.contains(settle.delivery_tag));
      done++;
    } else if (is_ack) {
      unspent_confirms_--;
    } else if (settle.requeue) {
      message.mapped().redelivered = true;
      ready.push_back(std::move(message.mapped()));
    } else {
      dropped++;
    }
  }

  void requeue_unsettled() {
    for (auto& [tag, message] : std::exchange(unsettled, {})) {
      message.redelivered = true;
      ready.push_back(std::move(message));
    }
    is_channel_open = is_consuming = false;
    unspent_confirms_ = 0;
  }

  void on_private_method(Bytes payload) {
    namespace method = proto::method;
    const uint32_t number = proto::method_number(payload);
    if (number == method::basic_publish) {
      const proto::Publish publish = proto::decode_publish(payload).value();
      published_ = {std::string(publish.exchange), std::string(publish.routing_key), {}, {}};
    } else if (number == method::basic_get) {
      broker(method_frame(private_id, method::basic_get_empty));
    } else if (number == method::queue_declare) {
      declared.push_back(proto::decode_queue_declare(payload).value().queue);
      broker(method_frame(private_id, number + 1, [](Buffer& out) { out.resize(out.size() + 9); }));
    } else if (number != method::basic_nack) {
      if (number == method::confirm_select) next_confirm_ = 1;
      broker(method_frame(private_id, number + 1));
    }
  }

  void on_published() {
    Buffer confirm;
    if (publishes_to_nack != 0) {
      publishes_to_nack--;
      proto::put_nack(confirm, private_id, next_confirm_++, false, false);
    } else {
      auto& place = published_.exchange.starts_with(config::wait_prefix) ? waiting
                    : published_.routing_key == "two"                    ? results
                                                                         : dead_letters;
      place.push_back(published_);
      unspent_confirms_++;
      confirm = ack(private_id, next_confirm_++);
    }
    if (holds_confirms) return held_confirms_.push_back(std::move(confirm));
    broker(confirm);
  }

  uint64_t runs_ = 0, next_tag_ = 1, next_confirm_ = 1;
  size_t unspent_confirms_ = 0;
  ModelMessage published_;
  std::vector<Buffer> held_confirms_;
  std::set<uint64_t> acknowledged_by_worker_;
};

}  // namespace bellhop::test

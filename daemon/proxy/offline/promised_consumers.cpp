#include "daemon/proxy/offline/promised_consumers.h"

#include <utility>

#include "proto/method.h"

namespace bellhop {

using namespace proto;

namespace {

// The client's basic.consume, with no-wait.
void put_silent_consume(Buffer& out, uint16_t channel, Bytes payload, const Consume& asked) {
  constexpr uint8_t nowait_bit = 8;
  const size_t bits_at = 4 + 2 + 1 + asked.queue.size() + 1 + asked.consumer_tag.size();
  const size_t begin = begin_frame(out, frame_method, channel);
  put(out, payload.first(bits_at));
  put_u8(out, static_cast<uint8_t>(payload[bits_at] | nowait_bit));
  put(out, payload.subspan(bits_at + 1));
  end_frame(out, begin);
}

}  // namespace

// The standby has given the consumer a tag, if the client did not.
bool PromisedConsumers::promise(const Frame& consume, std::span<const Buffer> qos, SessionMemory& memory,
                                Buffer& to_relay) {
  const auto decoded = decode_consume(consume.payload);
  if (!decoded || decoded.value().exclusive || decoded.value().queue.empty()) return false;
  const Consume& asked = decoded.value();
  Consumer& consumer = consumers_.emplace_back();
  consumer.tag = asked.consumer_tag;
  // A consumer keeps the prefetch of its start.
  for (const Buffer& frame : qos) {
    put(consumer.frames, frame);
    if (!frame.empty()) ++consumer.qos_count;
  }
  put_silent_consume(consumer.frames, consume.channel, consume.payload, asked);
  consumer.memory = MemoryLease(memory, MemoryUse::standby, sizeof consumer + consumer.frames.size());
  if (!asked.nowait) put_text_method(to_relay, method::basic_consume_ok, consume.channel, consumer.tag);
  return true;
}

// The relay never cancels with no-wait.
bool PromisedConsumers::cancel(const Frame& cancel, Buffer& to_relay) {
  const auto tag = decode_consume_ok(cancel.payload);
  if (!tag || consumers_.remove_if([&tag](const auto& each) { return each.tag == tag.value(); }) == 0)
    return false;
  put_text_method(to_relay, method::basic_cancel_ok, cancel.channel, tag.value());
  return true;
}

// A consumer that the broker refuses costs its channel, with the broker's reason.
size_t PromisedConsumers::start(Buffer& to_broker) {
  size_t qos_count = 0;
  for (const Consumer& consumer : std::exchange(consumers_, {})) {
    put(to_broker, consumer.frames);
    qos_count += consumer.qos_count;
  }
  return qos_count;
}

}  // namespace bellhop

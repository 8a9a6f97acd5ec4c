#include "proto/questions.h"

#include "proto/content_header.h"
#include "proto/frame.h"
#include "proto/method.h"
#include "proto/table.h"

namespace bellhop::proto {

void put_flow_active(Buffer& out, uint32_t number, uint16_t channel) {
  const size_t begin = begin_frame(out, frame_method, channel);
  put_u32(out, number);
  put_u8(out, 1);
  end_frame(out, begin);
}

// RabbitMQ 3 counts every requeue towards a policy's delivery limit, but has consumers that get no messages.
// RabbitMQ 4 has none, and puts a requeued message back at the head with its TTL. The nack goes out with the
// get, so that the message is away for no round trip.
uint32_t put_queue_touch(Buffer& out, uint16_t channel, const std::string& queue, int broker_major) {
  if (broker_major != 3) {
    put_get(out, channel, {queue, false});
    put_nack(out, channel, 0, true, true);
    return method::basic_get_ok;
  }
  // The broker ignores x-credit unless it has both fields, with these types.
  Buffer credit, arguments;
  put_field(credit, "credit", int64_t{0});
  put_bool_field(credit, "drain", false);
  put_table_field(arguments, "x-credit", credit);
  const Consume consume{.queue = queue, .consumer_tag = "bellhop-renewal", .nowait = true};
  put_consume(out, channel, consume, arguments);
  put_cancel(out, channel, consume.consumer_tag);
  return method::basic_cancel_ok;
}

void put_refused_publish(Buffer& out, uint16_t channel, std::string_view exchange,
                         std::string_view routing_key, uint32_t body_bytes) {
  put_publish(out, channel, {exchange, routing_key, true, false});
  const size_t begin = begin_frame(out, frame_header, channel);
  put_u32(out, uint32_t{class_basic} << 16);  // and a weight of 0
  put_u32(out, 0);
  put_u32(out, body_bytes);
  constexpr unsigned flags = 0x8000U >> expiration;
  put_u8(out, flags >> 8);
  put_u8(out, flags & 0xFF);
  put_shortstr(out, "bellhop only asks whether it may publish here");
  end_frame(out, begin);
}

void put_publish_to_no_queue(Buffer& out, uint16_t channel, std::string_view exchange) {
  put_publish(out, channel, {exchange, "", false, false});
  const size_t begin = begin_frame(out, frame_header, channel);
  put_u32(out, uint32_t{class_basic} << 16);
  out.resize(out.size() + 10);  // no body and no property
  end_frame(out, begin);
}

}  // namespace bellhop::proto

#include "daemon/broker/incoming.h"

#include "daemon/broker/frame_connection.h"

namespace bellhop {

namespace {

// A message that has begun comes to its end soon, or the connection is no good.
constexpr std::chrono::seconds content_timeout{30};
// A broker's own limit is 128 MiB (3.10), or what its operator allows.
constexpr uint64_t body_bytes_max = uint64_t{512} << 20;

Result<void> append_content(FrameConnection& connection, uint16_t channel, uint8_t type, Buffer& to) {
  const auto came = connection.next_frame(FrameConnection::Clock::now() + content_timeout);
  if (!came) return Error{came.error()};
  if (!came.value()) return Error{"the broker began a message and did not end it"};
  if (came.value()->channel != channel || came.value()->type != type)
    return Error{"the broker sent something else in the middle of a message"};
  put(to, came.value()->payload);
  return {};
}

template <typename Method>
Result<void> read_message(FrameConnection& connection, const Result<Method>& method, Incoming& into) {
  if (!method) return Error{method.error()};
  into.exchange = method.value().exchange;
  into.routing_key = method.value().routing_key;
  if constexpr (std::is_same_v<Method, proto::Return>) {
    into.kind = Incoming::Kind::returned;
    into.code = method.value().reply_code;
    into.text = method.value().reply_text;
  } else {
    into.kind = Incoming::Kind::message;
    into.tag = method.value().delivery_tag;
    into.redelivered = method.value().redelivered;
  }
  Result<void> read = append_content(connection, into.channel, proto::frame_header, into.header);
  Reader header(into.header);
  header.u32();  // class and weight
  const uint64_t body_bytes = header.u64();
  if (body_bytes > body_bytes_max)
    return Error{"a message of " + std::to_string(body_bytes) + " bytes is too large to be looked at"};
  while (read && into.body.size() < body_bytes)
    read = append_content(connection, into.channel, proto::frame_body, into.body);
  return read;
}

Result<void> take_method(FrameConnection& connection, Incoming& into) {
  using namespace proto;
  using Kind = Incoming::Kind;
  const uint32_t number = method_number(into.method);
  if (number == method::basic_get_ok) return read_message(connection, decode_get_ok(into.method), into);
  if (number == method::basic_deliver) return read_message(connection, decode_deliver(into.method), into);
  if (number == method::basic_return) return read_message(connection, decode_return(into.method), into);
  if (number == method::basic_get_empty) into.kind = Kind::none_left;
  if (number == method::basic_cancel) into.kind = Kind::cancelled;
  if (number == method::basic_ack || number == method::basic_nack) {
    const auto confirm = decode_settle(into.method);
    if (!confirm) return Error{confirm.error()};
    into.kind = number == method::basic_ack ? Kind::acked : Kind::nacked;
    into.tag = confirm.value().delivery_tag;
    into.multiple = confirm.value().multiple;
  } else if (number == method::channel_close) {
    const auto close = decode_close(into.method);
    if (!close) return Error{close.error()};
    into.kind = Kind::channel_closed;
    into.code = close.value().reply_code;
    into.text = close.value().reply_text;
    put_empty_method(connection.out().tail(), method::channel_close_ok, into.channel);
    connection.flush();
  }
  return {};
}

}  // namespace

Result<std::optional<Incoming>> read_incoming(FrameConnection& connection,
                                              std::chrono::steady_clock::time_point deadline) {
  const auto came = connection.next_frame(deadline);
  if (!came) return Error{came.error()};
  if (!came.value()) return std::optional<Incoming>{};
  Incoming out;
  out.channel = came.value()->channel;
  if (came.value()->type == proto::frame_method) put(out.method, came.value()->payload);
  if (auto taken = take_method(connection, out); !taken) return Error{taken.error()};
  return std::optional(std::move(out));
}

}  // namespace bellhop

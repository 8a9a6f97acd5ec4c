#include "daemon/runs/stream_reader.h"

#include <string>

#include "daemon/broker/reply_texts.h"
#include "proto/content_header.h"
#include "proto/run_event.h"
#include "proto/table.h"

namespace bellhop {

namespace {

constexpr uint16_t reading_prefetch = 512, acks_every = 128;
constexpr uint32_t poll_ms = 150;
constexpr uint64_t silent_ms_max = 30'000;
constexpr int quiet_rounds = 4;

Result<uint64_t> offset_of(const Incoming& message) {
  const auto header = proto::decode_content_header(message.header);
  const auto field =
      header ? proto::find_field(header.value().header_fields(), "x-stream-offset") : std::nullopt;
  const int64_t offset = field ? proto::field_integer(*field).value_or(-1) : -1;
  if (offset < 0) return Error{"queue 'bellhop.runs' is not a stream: its messages have no offset"};
  return static_cast<uint64_t>(offset);
}

}  // namespace

Result<StreamEnd> StreamReader::find_end() {
  const auto counts = link_.counts_of(std::string(proto::run_stream));
  if (counts && !counts.value()) return StreamEnd{};
  // With this prefetch the last chunk comes whole, before the reply to anything that is asked after its first
  // message.
  const auto exists = subscribe({StreamStart::Kind::last_chunk, 0}, UINT16_MAX);
  if (!exists) return Error{exists.error()};
  if (!exists.value()) return StreamEnd{};
  StreamEnd end{true, {}};
  auto came = first_message();
  while (came && !came.value() && counts && counts.value()->messages != 0 && silent_ms_ < silent_ms_max)
    came = next();
  if (came && came.value()) ask_for_reply();
  for (; came; came = next()) {
    if (came.value()) {
      const auto offset = offset_of(*came.value());
      if (!offset) return Error{offset.error()};
      end.last_offset = offset.value();
    }
    if (replies_awaited_ == 0) break;
  }
  if (!came) return Error{came.error()};
  if (auto ended = unsubscribe(); !ended) return Error{ended.error()};
  return end;
}

Result<void> StreamReader::read(StreamStart start, uint64_t last_offset, const Each& each) {
  const auto exists = subscribe(start, reading_prefetch);
  if (!exists) return Error{exists.error()};
  if (!exists.value()) return Error{"stream 'bellhop.runs' was deleted"};
  auto came = start.kind == StreamStart::Kind::time ? first_message() : next();
  if (came && !came.value() && start.kind == StreamStart::Kind::time) return unsubscribe();  // all is older
  uint64_t tag = 0, acknowledged = 0;
  for (; came; came = next()) {
    if (came.value()) {
      const auto offset = offset_of(*came.value());
      if (!offset) return Error{offset.error()};
      if (offset.value() <= last_offset) each(offset.value(), as_text(came.value()->body));
      if (offset.value() >= last_offset) return unsubscribe();
      tag = came.value()->tag;
    } else if (last_offset != no_end && silent_ms_ >= silent_ms_max) {
      return Error{"the broker does not send the rest of stream 'bellhop.runs'"};
    }
    // An acknowledgement only gives credit. The broker's consumer timeout waits for it too.
    if (tag >= acknowledged + (came.value() && last_offset != no_end ? acks_every : 1)) {
      link_.ack(tag);
      acknowledged = tag;
    }
  }
  return Error{came.error()};
}

Result<bool> StreamReader::subscribe(StreamStart start, uint16_t prefetch) {
  link_.open_channel();
  replies_awaited_ = 1;
  silent_ms_ = 0;
  while (replies_awaited_ != 0) {
    if (const auto came = next(); !came) return Error{came.error()};
  }
  prefetch_ = prefetch;
  ask_for_reply();
  link_.consume(start);
  replies_awaited_++;
  while (replies_awaited_ != 0) {
    const auto came = next();
    if (!came && says_no_queue(came.error())) return false;
    if (!came && says_not_a_stream(came.error()))
      return Error{"queue 'bellhop.runs' is not a stream: delete it, and a sidecar declares the stream"};
    if (!came) return Error{came.error()};
  }
  return true;
}

Result<void> StreamReader::unsubscribe() {
  link_.close_channel();
  for (replies_awaited_++; replies_awaited_ != 0;) {
    if (const auto came = next(); !came) return Error{came.error()};
  }
  return {};
}

void StreamReader::ask_for_reply() {
  link_.qos(prefetch_);
  replies_awaited_++;
}

// Nothing: a reply came, or nothing for a moment.
Result<std::optional<Incoming>> StreamReader::next() {
  if (!goes_on_()) return Error{"stopped"};
  auto came = link_.next(poll_ms);
  if (!came) return came;
  silent_ms_ = came.value() ? 0 : silent_ms_ + poll_ms;
  if (replies_awaited_ != 0 && silent_ms_ >= silent_ms_max) return Error{"the broker does not answer"};
  if (!came.value() || came.value()->kind == Incoming::Kind::message) return came;
  const Incoming& method = *came.value();
  if (method.kind == Incoming::Kind::cancelled) return Error{"stream 'bellhop.runs' was deleted"};
  if (method.kind == Incoming::Kind::channel_closed)
    return Error{"stream 'bellhop.runs' cannot be read: " + method.reason()};
  if (method.channel == StreamLink::channel && replies_awaited_ != 0) replies_awaited_--;
  return std::optional<Incoming>{};
}

// Nothing: there is none. Silence counts only between replies, so that a stalled broker is not taken for an
// empty stream.
Result<std::optional<Incoming>> StreamReader::first_message() {
  for (int round = 0; round < quiet_rounds; ++round) {
    if (auto came = next(); !came || came.value()) return came;
    for (ask_for_reply(); replies_awaited_ != 0;) {
      if (auto came = next(); !came || came.value()) return came;
    }
  }
  return std::optional<Incoming>{};
}

}  // namespace bellhop

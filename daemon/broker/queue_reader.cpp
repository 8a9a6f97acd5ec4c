#include "daemon/broker/queue_reader.h"

#include <algorithm>
#include <chrono>
#include <thread>

#include "daemon/broker/existing.h"
#include "proto/table.h"

namespace bellhop {

namespace {

constexpr uint16_t reading_channel = 2;
constexpr uint64_t taken_per_channel = 512;
constexpr uint16_t channel_max = 256;
constexpr uint64_t all_tags = 0;
constexpr uint64_t window_bytes_max = uint64_t{16} << 20;
constexpr uint32_t answer_timeout_ms = 30000;
// A stream does not say that it is at its end.
constexpr uint32_t stream_silence_ms = 2000;
constexpr std::chrono::milliseconds settling_stall_max{10000}, settling_poll{10};

// Channel 3 is the publisher's.
uint16_t channel_at(size_t index) {
  return static_cast<uint16_t>(reading_channel + index + (index != 0 ? 1 : 0));
}

Buffer offset_field(const std::string& text) {
  Buffer field;
  if (!text.empty() && text.find_first_not_of("0123456789") == std::string::npos && text.size() < 19)
    proto::put_field(field, "x-stream-offset", int64_t{std::stoll(text)});
  else
    proto::put_field(field, "x-stream-offset", text);
  return field;
}

// An error also for silence, and for the channel's close.
Result<Incoming> next_answer(BrokerClient& connection) {
  auto came = connection.next_incoming(answer_timeout_ms);
  if (!came) return Error{came.error()};
  if (!came.value()) return connection.give_up("the broker does not answer");
  if (came.value()->kind == Incoming::Kind::channel_closed) return Error{came.value()->reason()};
  return std::move(*came.value());
}

}  // namespace

Result<QueueReader> QueueReader::open(BrokerClient& connection, std::string queue, uint64_t consumers) {
  if (auto opened = connection.open_channel(reading_channel); !opened) return Error{opened.error()};
  return QueueReader(connection, std::move(queue), consumers);
}

Result<QueueReader> QueueReader::open_stream(BrokerClient& connection, std::string stream,
                                             const std::string& offset, uint16_t messages_max) {
  auto reader = open(connection, std::move(stream), 0);
  if (!reader) return reader;
  reader.value().is_stream_ = true;
  proto::put_qos(connection.out().tail(), reading_channel, messages_max);
  proto::put_consume(connection.out().tail(), reading_channel, {reader.value().queue_, ""},
                     offset_field(offset));
  for (int replies = 0; replies < 2; ++replies) {
    if (const auto answer = next_answer(connection); !answer) return Error{answer.error()};
  }
  return reader;
}

Result<std::optional<Incoming>> QueueReader::next() {
  if (!is_stream_) {
    auto taken = take(1);
    if (!taken) return Error{taken.error()};
    if (taken.value().empty()) return std::optional<Incoming>{};
    return std::optional<Incoming>{std::move(taken.value().front())};
  }
  auto came = connection_->next_incoming(stream_silence_ms);
  if (!came) return Error{came.error()};
  if (!came.value()) return std::optional<Incoming>{};
  if (came.value()->kind == Incoming::Kind::channel_closed) return Error{came.value()->reason()};
  if (came.value()->kind != Incoming::Kind::message) return Error{"the stream was deleted"};
  return came;
}

Result<std::vector<Incoming>> QueueReader::take(size_t count) {
  if (auto spread_out = spread(); !spread_out) return Error{spread_out.error()};
  for (size_t i = 0; i < count; ++i)
    proto::put_get(connection_->out().tail(), channel_at(taken_before_.size() - 1), {queue_, false});
  std::vector<Incoming> out;
  uint64_t bytes = 0;
  for (size_t answers = 0; answers < count;) {
    auto came = next_answer(*connection_);
    if (!came) return Error{came.error()};
    Incoming& answer = came.value();
    if (answer.kind == Incoming::Kind::none_left) ++answers;
    if (answer.kind != Incoming::Kind::message) continue;
    ++answers;
    answer.tag = ++taken_;
    bytes += answer.header.size() + answer.body.size();
    out.push_back(std::move(answer));
  }
  if (!out.empty())
    window_ =
        static_cast<size_t>(std::clamp<uint64_t>(window_bytes_max / (bytes / out.size() + 1), 1, window_max));
  return out;
}

Result<void> QueueReader::spread() {
  const uint64_t staying = taken_ - acknowledged_;
  if (!spreads_ || acknowledged_ == 0 || staying < taken_per_channel * taken_before_.size()) return {};
  const uint16_t next = channel_at(taken_before_.size());
  const auto limits = proto::decode_tune(connection_->greeting().tune);
  // Several channels would give a quorum queue's messages back out of order.
  spreads_ = limits && next <= std::min(channel_max, limits.value().channel_max) &&
             count_consumers().value_or(staying) < staying;
  if (!spreads_) return {};
  if (auto opened = connection_->open_channel(next); !opened) return opened;
  taken_before_.push_back(taken_);
  return {};
}

void QueueReader::acknowledge(uint64_t tag) {
  const auto before = std::ranges::lower_bound(taken_before_, tag) - 1;
  proto::put_ack(connection_->out().tail(), channel_at(static_cast<size_t>(before - taken_before_.begin())),
                 tag - *before, false);
  connection_->flush();
  ++acknowledged_;
}

bool QueueReader::give_back_all(bool by_nack) {
  const uint64_t staying = taken_ - acknowledged_;
  // Fewer consumers show a classic queue. It takes seconds for thousands of nacks, but no time for a close.
  const bool nacks =
      by_nack && staying != 0 && taken_before_.size() == 1 && count_consumers().value_or(0) >= staying;
  if (nacks) proto::put_nack(connection_->out().tail(), reading_channel, all_tags, true, true);
  const bool is_settled = (!nacks && acknowledged_ == 0) || await_unsettled(nacks ? 0 : staying);
  for (size_t i = 0; i < taken_before_.size(); ++i) {
    proto::put_close(connection_->out().tail(), proto::method::channel_close, channel_at(i),
                     {proto::reply::success, "closed", 0, 0});
    connection_->await_reply(channel_at(i), proto::method::channel_close_ok);
  }
  // The next command must find them in the queue, and not take them for other consumers.
  if (is_settled && !nacks && staying != 0) await_unsettled(0);
  return is_settled;
}

std::optional<uint64_t> QueueReader::count_consumers() {
  const auto counts = await_counts_of_queue(*connection_, queue_);
  if (!counts) return std::nullopt;
  return counts.value() ? counts.value()->consumers : 0;
}

bool QueueReader::await_unsettled(uint64_t count_max) {
  uint64_t lowest = UINT64_MAX;
  for (std::chrono::steady_clock::time_point fell_at; const auto consumers = count_consumers();) {
    if (*consumers <= other_consumers_ + count_max) return true;
    const auto now = std::chrono::steady_clock::now();
    if (*consumers < lowest) fell_at = now;
    lowest = std::min(lowest, *consumers);
    if (now - fell_at >= settling_stall_max) break;
    std::this_thread::sleep_for(settling_poll);
  }
  return false;
}

}  // namespace bellhop

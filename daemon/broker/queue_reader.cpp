#include "daemon/broker/queue_reader.h"

#include <fmt/format.h>

#include <algorithm>
#include <thread>
#include <utility>

#include "daemon/broker/reply_texts.h"
#include "proto/table.h"

namespace bellhop {

namespace {

using Clock = std::chrono::steady_clock;
using std::chrono::milliseconds;
using AnswerKind = BrokerClient::Answer::Kind;

// Channel 3 is the publisher's.
constexpr uint16_t first_channel = 2, channel_max = 2047;
constexpr uint64_t held_per_channel = 1024, batches_per_channel = 16;
constexpr uint64_t all_tags = 0;
constexpr uint32_t answer_timeout_ms = 30000;
// Neither a stream nor a queue tells a consumer that it is at its end.
constexpr uint32_t stream_silence_ms = 2000, queue_silence_ms = 500;
constexpr milliseconds long_patience{5000}, short_patience{200};

Buffer offset_field(const std::string& text) {
  Buffer field;
  if (!text.empty() && text.find_first_not_of("0123456789") == std::string::npos && text.size() < 19)
    proto::put_field(field, "x-stream-offset", int64_t{std::stoll(text)});
  else
    proto::put_field(field, "x-stream-offset", text);
  return field;
}

// The close of any channel is an error.
Result<std::optional<Incoming>> next_within(BrokerClient& connection, uint32_t timeout_ms) {
  auto came = connection.next_incoming(timeout_ms);
  if (came && came.value() && came.value()->kind == Incoming::Kind::channel_closed)
    return Error{came.value()->reason()};
  return came;
}

Result<Incoming> next_answer(BrokerClient& connection) {
  auto came = next_within(connection, answer_timeout_ms);
  if (!came) return Error{came.error()};
  if (!came.value()) return connection.give_up("the broker does not answer");
  return std::move(*came.value());
}

// Messages that come before the reply are added to `messages`.
Result<void> await_method(BrokerClient& connection, uint32_t reply, std::vector<Incoming>& messages) {
  while (true) {
    auto came = next_answer(connection);
    if (!came) return Error{came.error()};
    if (proto::method_number(came.value().method) == reply) return {};
    if (came.value().kind == Incoming::Kind::message) messages.push_back(std::move(came.value()));
  }
}

Result<void> await_method(BrokerClient& connection, uint32_t reply) {
  std::vector<Incoming> none;
  return await_method(connection, reply, none);
}

Result<void> close_channel(BrokerClient& connection, uint16_t channel) {
  proto::put_close(connection.out().tail(), proto::method::channel_close, channel,
                   {proto::reply::success, "closed", 0, 0});
  return await_method(connection, proto::method::channel_close_ok);
}

}  // namespace

QueueReader::QueueReader(BrokerClient& connection, std::string queue, const QueueKind& kind,
                         QueueCounts counts, ReturnBy by)
    : connection_(connection),
      queue_(std::move(queue)),
      is_quorum_(kind.type == QueueType::quorum),
      consumes_(is_quorum_ || (kind.problem.empty() && !kind.is_auto_delete && counts.consumers == 0 &&
                               counts.messages > held_per_channel)),
      at_start_(counts),
      return_by_(by) {
  if (const auto limits = proto::decode_tune(connection.greeting().tune))
    channels_max_ = std::clamp<size_t>(limits.value().channel_max, 3, channel_max) - first_channel;
}

Result<std::vector<Incoming>> QueueReader::take(size_t count) {
  if (auto chosen = choose_channel(); !chosen) return Error{chosen.error()};
  Channel& channel = channels_.back();
  auto taken = consumes_ ? consume(channel.id, count) : get(channel.id, count);
  if (!taken) return taken;
  for (Incoming& message : taken.value()) {
    is_held_.push_back(true);
    message.tag = is_held_.size();
  }
  channel.held_before_batch = channel.held;
  channel.held += taken.value().size();
  return taken;
}

void QueueReader::set_next_apart() {
  if (!channels_.empty() && channels_.back().held != 0) channels_.back().is_full = true;
}

Result<void> QueueReader::choose_channel() {
  if (!channels_.empty()) {
    Channel& last = channels_.back();
    if (is_quorum_ && last.held > last.held_before_batch) ++last.holding_batches;
    const bool is_full =
        last.is_full || last.holding_batches >= batches_per_channel ||
        last.held >= std::max<uint64_t>(held_per_channel, at_start_.messages / channels_max_);
    if (!is_full || channels_.size() == channels_max_) return {};
  }
  const auto id = static_cast<uint16_t>(first_channel + channels_.size() + (channels_.empty() ? 0 : 1));
  if (auto opened = connection_.open_channel(id); !opened) return opened;
  channels_.push_back({.id = id, .tags_before = is_held_.size()});
  return call(id, proto::method::tx_select, proto::method::tx_select_ok);
}

Result<std::vector<Incoming>> QueueReader::get(uint16_t channel, size_t count) {
  for (size_t i = 0; i < count; ++i) proto::put_get(connection_.out().tail(), channel, {queue_, false});
  std::vector<Incoming> out;
  for (size_t empty = 0; out.size() + empty < count;) {
    auto came = next_answer(connection_);
    if (!came) return Error{came.error()};
    if (came.value().kind == Incoming::Kind::none_left) ++empty;
    if (came.value().kind == Incoming::Kind::message) out.push_back(std::move(came.value()));
  }
  return out;
}

Result<std::vector<Incoming>> QueueReader::consume(uint16_t channel, size_t count) {
  std::vector<Incoming> out;
  // The broker itself returns a delivery that crosses the cancel, so the consumer should have no room left.
  const auto before = counts();
  if (!before) return Error{before.error()};
  count = std::min<size_t>({count, before.value().messages, UINT16_MAX});
  if (count == 0) return out;
  // Messages come back in the order of their consumers' tags.
  const std::string tag = fmt::format("bellhop-{:012}", is_held_.size());
  proto::put_qos(connection_.out().tail(), channel, static_cast<uint16_t>(count));
  proto::put_consume(connection_.out().tail(), channel, {queue_, tag}, {});
  for (uint32_t silent_ms = 0, empty_ms = 0; out.size() < count;) {
    auto came = next_within(connection_, queue_silence_ms);
    if (!came) return Error{came.error()};
    if (came.value()) {
      if (came.value()->kind == Incoming::Kind::message) out.push_back(std::move(*came.value()));
      silent_ms = empty_ms = 0;
      continue;
    }
    // The rest has expired or gone to others, or another consumer is the single active one.
    const auto now = counts();
    if (!now) return Error{now.error()};
    silent_ms += queue_silence_ms;
    empty_ms = now.value().messages == 0 ? empty_ms + queue_silence_ms : 0;
    if (milliseconds(empty_ms) >= long_patience || silent_ms >= answer_timeout_ms) break;
  }
  proto::put_cancel(connection_.out().tail(), channel, tag);
  if (auto ended = await_method(connection_, proto::method::basic_cancel_ok, out); !ended)
    return Error{ended.error()};
  return out;
}

QueueReader::Channel& QueueReader::channel_of(uint64_t tag) {
  return *(std::ranges::lower_bound(channels_, tag, {}, &Channel::tags_before) - 1);
}

void QueueReader::acknowledge(uint64_t tag) {
  Channel& channel = channel_of(tag);
  proto::put_ack(connection_.out().tail(), channel.id, tag - channel.tags_before, false);
  --channel.held;
  is_held_[tag - 1] = false;
  channel.has_uncommitted = true;
}

Result<void> QueueReader::commit() {
  for (Channel& channel : channels_) {
    if (!std::exchange(channel.has_uncommitted, false)) continue;
    if (auto done = call(channel.id, proto::method::tx_commit, proto::method::tx_commit_ok); !done)
      return done;
  }
  return {};
}

Result<void> QueueReader::call(uint16_t channel, uint32_t method, uint32_t reply) {
  proto::put_empty_method(connection_.out().tail(), method, channel);
  return await_method(connection_, reply);
}

Result<QueueCounts> QueueReader::give_back(const Channel& channel, milliseconds patience,
                                           const Condition& is_done) {
  const bool nacks = return_by_ == ReturnBy::nack && channel.held != 0;
  if (nacks) proto::put_nack(connection_.out().tail(), channel.id, all_tags, true, true);
  const auto sent = nacks ? call(channel.id, proto::method::tx_commit, proto::method::tx_commit_ok)
                          : close_channel(connection_, channel.id);
  if (!sent) return Error{sent.error()};
  auto after = await_counts(patience, is_done);
  if (auto closed = nacks ? close_channel(connection_, channel.id) : Result<void>{}; !closed)
    return Error{closed.error()};
  return after;
}

Result<void> QueueReader::nack(uint64_t tag, bool multiple) {
  Channel& channel = channel_of(tag);
  for (uint64_t index = multiple ? channel.tags_before : tag - 1; index < tag; ++index) {
    if (is_held_[index]) --channel.held;
    is_held_[index] = false;
  }
  proto::put_nack(connection_.out().tail(), channel.id, tag - channel.tags_before, multiple, true);
  return call(channel.id, proto::method::tx_commit, proto::method::tx_commit_ok);
}

Result<bool> QueueReader::give_back_alone(uint64_t tag) {
  const auto before = counts();
  if (!before) return Error{before.error()};
  Channel& channel = channel_of(tag);
  channel.is_closed = return_by_ == ReturnBy::close;
  if (auto sent = channel.is_closed ? close_channel(connection_, channel.id) : nack(tag, false); !sent)
    return Error{sent.error()};
  if (channel.is_closed) channel.held = 0;
  // A cancelled consumer goes with its last message, whether that is kept or dropped.
  const bool was_last = channel.held == 0;
  const auto after =
      await_counts(was_last ? milliseconds(answer_timeout_ms) : long_patience, [&](const QueueCounts& now) {
        return now.consumers < before.value().consumers ||
               (!was_last && now.messages > before.value().messages);
      });
  if (!after) return Error{after.error()};
  return after.value().messages > before.value().messages;
}

// Gives back the messages whose first place was on this channel, each after those that came before it.
Result<void> QueueReader::restore_places(const Channel& channel, uint64_t& ready) {
  const auto nack_and_wait = [&](uint64_t tag, bool multiple) -> Result<void> {
    const uint64_t held_before = channel_of(tag).held;
    if (auto sent = nack(tag, multiple); !sent) return sent;
    ready += held_before - channel_of(tag).held;
    const auto after =
        await_counts(long_patience, [&](const QueueCounts& now) { return now.messages >= ready; });
    if (!after) return Error{after.error()};
    ready = after.value().messages;
    return {};
  };
  for (const auto& [first_tag, tag] : places_) {
    if (&channel_of(first_tag) != &channel) continue;
    uint64_t previous = first_tag;
    while (previous > channel.tags_before && !is_held_[previous - 1]) --previous;
    if (auto sent = previous > channel.tags_before ? nack_and_wait(previous, true) : Result<void>{}; !sent)
      return sent;
    if (auto sent = nack_and_wait(tag, false); !sent) return sent;
  }
  return {};
}

Result<uint64_t> QueueReader::give_back_all() {
  const auto before = counts();
  if (!before) return Error{before.error()};
  uint64_t held = 0, ready = before.value().messages;
  // The count cannot be relied on beside other consumers, or once it has fallen short.
  milliseconds patience = at_start_.consumers == 0 ? long_patience : short_patience;
  for (const Channel& channel : channels_) held += channel.held;
  // A classic queue finds a returned message's place by walking from its head.
  if (consumes_ && !is_quorum_) std::ranges::reverse(channels_);
  for (const Channel& channel : channels_) {
    if (channel.is_closed) continue;
    if (auto restored = restore_places(channel, ready); !restored) return Error{restored.error()};
    const uint64_t expected = channel.held == 0 ? 0 : ready + channel.held;
    const auto after =
        give_back(channel, patience, [expected](const QueueCounts& now) { return now.messages >= expected; });
    if (!after) return Error{after.error()};
    ready = after.value().messages;
    if (ready < expected) patience = short_patience;
  }
  channels_.clear();
  places_.clear();
  // The next command would take this one's cancelled consumers for a service's.
  const auto after = await_counts(long_patience, [this](const QueueCounts& now) {
    return !is_quorum_ || now.consumers <= at_start_.consumers;
  });
  if (!after) return Error{after.error()};
  const uint64_t expected = before.value().messages + held;
  return std::min(held, expected - std::min<uint64_t>(expected, after.value().messages));
}

Result<QueueCounts> QueueReader::counts() {
  const auto found = await_counts_of_queue(connection_, queue_);
  if (!found) return Error{found.error()};
  if (!found.value()) return Error{"it was deleted, or its node is down"};
  return *found.value();
}

Result<QueueCounts> QueueReader::await_counts(milliseconds patience, const Condition& is_done) {
  const Clock::time_point began = Clock::now();
  while (true) {
    const auto waited = Clock::now() - began;
    auto now = counts();
    if (!now || is_done(now.value()) || waited >= patience) return now;
    std::this_thread::sleep_for(milliseconds(1) + waited / 8);
  }
}

// RabbitMQ names the type when it refuses an argument that only a stream takes.
QueueType type_by_consuming(BrokerClient& connection, const std::string& queue) {
  if (!connection.open_channel(first_channel)) return QueueType::unknown;
  proto::put_consume(connection.out().tail(), first_channel, {queue, ""}, offset_field("next"));
  const auto answer = connection.await_reply(first_channel, proto::method::basic_consume_ok);
  if (answer.kind == AnswerKind::done) (void)close_channel(connection, first_channel);
  if (says_queue_type(answer.text, "classic")) return QueueType::classic;
  return says_queue_type(answer.text, "quorum") ? QueueType::quorum : QueueType::unknown;
}

Result<void> read_stream(BrokerClient& connection, const std::string& stream, const std::string& offset,
                         uint64_t count, const std::function<void(const Incoming&)>& each) {
  if (auto opened = connection.open_channel(first_channel); !opened) return opened;
  proto::put_qos(connection.out().tail(), first_channel,
                 static_cast<uint16_t>(std::clamp<uint64_t>(count, 1, UINT16_MAX)));
  proto::put_consume(connection.out().tail(), first_channel, {stream, ""}, offset_field(offset));
  if (auto begun = await_method(connection, proto::method::basic_consume_ok); !begun) return begun;
  for (; count > 0; --count) {
    const auto came = next_within(connection, stream_silence_ms);
    if (!came) return Error{came.error()};
    if (came.value() && came.value()->kind != Incoming::Kind::message) return Error{"the stream was deleted"};
    if (!came.value()) break;
    each(*came.value());
  }
  return {};
}

}  // namespace bellhop

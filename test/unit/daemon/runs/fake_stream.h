// The stream bellhop.runs as a reader meets it, without a broker. Silence takes no time.
#pragma once

#include <algorithm>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "daemon/runs/event_source.h"
#include "proto/table.h"

namespace bellhop::test {

struct FakeStream {
  // The message at offset n is written in second n.
  std::vector<std::string> bodies;
  size_t expired = 0;  // so many in front are gone
  bool exists = true, is_forbidden = false, has_offsets = true, answers = true;
  // Each happens when so many messages have been delivered in all.
  size_t stalls_at = SIZE_MAX, is_lost_at = SIZE_MAX, is_deleted_at = SIZE_MAX;
  size_t delivered = 0, logins = 0, logouts = 0;
  config::Broker broker;

  RunSource source();
};

class FakeStreamLink final : public StreamLink {
 public:
  explicit FakeStreamLink(FakeStream& stream) : stream_(stream) {}

  void open_channel() override { reply(); }
  void qos(uint16_t prefetch) override {
    prefetch_ = prefetch;
    reply();
  }
  void consume(StreamStart start) override {
    if (!stream_.exists) return reply(Incoming::Kind::channel_closed, 404, "NOT_FOUND - no queue");
    if (stream_.is_forbidden) return reply(Incoming::Kind::channel_closed, 403, "ACCESS_REFUSED");
    reply();
    const size_t last_chunk = std::max<size_t>(stream_.bodies.size(), 3) - 3;
    offset_ = std::max<size_t>(start.kind == StreamStart::Kind::last_chunk ? last_chunk : start.value,
                               stream_.expired);
    tag_ = acknowledged_ = 0;
  }
  void ack(uint64_t tag) override { acknowledged_ = tag; }
  void close_channel() override {
    offset_ = SIZE_MAX;
    reply();
  }

  Result<std::optional<Incoming>> next(uint32_t) override {
    if (stream_.delivered == stream_.is_lost_at) {
      stream_.is_lost_at = SIZE_MAX;
      return Error{"lost"};
    }
    if (stream_.delivered == stream_.is_deleted_at) reply(Incoming::Kind::cancelled);
    const bool has_message = offset_ < stream_.bodies.size() && tag_ - acknowledged_ < prefetch_ &&
                             stream_.delivered != stream_.stalls_at &&
                             stream_.delivered != stream_.is_deleted_at;
    // A consumer's first message follows consume-ok, and the others do not wait for replies.
    if (has_message && (tag_ != 0 || replies_.empty())) return std::optional(deliver());
    if (replies_.empty() || !stream_.answers) return std::optional<Incoming>{};
    std::optional first(std::move(replies_.front()));
    replies_.pop_front();
    return first;
  }

  Result<std::optional<QueueCounts>> counts_of(const std::string&) override {
    return stream_.exists ? std::optional(QueueCounts{}) : std::nullopt;  // a stream's count lags
  }
  std::string vhost() const override { return "/"; }
  void log_out() override { ++stream_.logouts; }

 private:
  void reply(Incoming::Kind kind = Incoming::Kind::other, uint16_t code = 0, const char* text = "") {
    Incoming& method = replies_.emplace_back();
    method.kind = kind;
    method.channel = channel;
    method.code = code;
    method.text = text;
  }

  Incoming deliver() {
    Incoming message;
    message.kind = Incoming::Kind::message;
    message.tag = ++tag_;
    Buffer fields;
    if (stream_.has_offsets) proto::put_field(fields, "x-stream-offset", static_cast<int64_t>(offset_));
    message.header = {0, 60, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x20, 0};  // class basic, with only `headers`
    put_longstr(message.header, as_text(fields));
    put(message.body, as_bytes(stream_.bodies[offset_++]));
    ++stream_.delivered;
    return message;
  }

  FakeStream& stream_;
  std::deque<Incoming> replies_;
  size_t offset_ = SIZE_MAX;
  uint64_t prefetch_ = 0, tag_ = 0, acknowledged_ = 0;
};

inline RunSource FakeStream::source() {
  return {broker, "", {}, [this](const config::Broker&, const std::string&) {
            ++logins;
            return Result<std::unique_ptr<StreamLink>>(std::make_unique<FakeStreamLink>(*this));
          }};
}

// An event of step a of pipeline p.
inline std::string event_line(const std::string& run, proto::RunOutcome outcome = proto::RunOutcome::start,
                              int64_t time_ms = 0, uint32_t replays = 0) {
  proto::RunEvent event;
  event.run = run;
  event.outcome = outcome;
  event.time_ms = time_ms;
  event.replays = replays;
  event.pipeline = "p";
  event.step = "a";
  if (outcome == proto::RunOutcome::failure) event.queue = "p.a.dlq";
  std::string line;
  proto::put_run_event(line, event);
  return line;
}

}  // namespace bellhop::test

#include "daemon/amqp10/feed.h"

#include <utility>

#include "proto/content_header.h"
#include "proto/method.h"

namespace bellhop::amqp10 {

namespace {

constexpr size_t body_frame_bytes_max = 256 * 1024 + proto::frame_overhead_bytes;
constexpr size_t kept_frames_bytes_max = 256 * 1024;

}  // namespace

// One run, however many sections it has: each body frame costs the relay memory. Good until the next call.
Bytes Feed::body_in(Bytes bytes) {
  Bytes body;
  scattered_body_.clear();
  while (!bytes.empty()) {
    const Bytes part = splitter_.take_body(bytes);
    if (part.empty()) continue;
    // The usual body is one run of the message's own bytes.
    if (body.empty() && part.data() + part.size() == bytes.data()) {
      body = part;
      continue;
    }
    if (scattered_body_.empty()) put(scattered_body_, body);
    put(scattered_body_, part);
    body = scattered_body_;
  }
  return body;
}

Result<const v1::Sections*> Feed::split(Bytes payload, Collected* collected) {
  splitter_.clear();
  v1::MessageSplitter& splitter = collected != nullptr ? collected->splitter : splitter_;
  body_ = collected != nullptr ? Bytes{} : body_in(payload);
  if (const auto whole = splitter.finish(); !whole) return Error{whole.error()};
  return &splitter.sections();
}

Buffer& Feed::head() {
  frames_.clear();
  given_bytes_ = 0;
  return frames_;
}

void Feed::put_raw_header(uint16_t channel, uint64_t message_bytes) {
  uint8_t header[proto::header_fixed_bytes] = {0, proto::class_basic};
  store_u64(header + 4, message_bytes);
  proto::put_frame(frames_, proto::frame_header, channel, header);
}

void Feed::begin(uint16_t channel, Bytes payload, std::unique_ptr<Collected> collected, bool is_raw) {
  channel_ = channel;
  is_raw_ = is_raw;
  collected_ = std::move(collected);
  if (collected_ != nullptr) return splitter_.clear();
  put_body(is_raw ? payload : body_);
}

[[gnu::flatten]] void Feed::put_body(Bytes bytes) {
  proto::put_body_frames(frames_, channel_, bytes, body_frame_bytes_max);
}

void Feed::end() {
  channel_ = 0;
  collected_.reset();
  if (frames_.capacity() > kept_frames_bytes_max) Buffer().swap(frames_);
  if (scattered_body_.capacity() > kept_frames_bytes_max) Buffer().swap(scattered_body_);
}

Result<Bytes> Feed::front() {
  while (given_bytes_ == frames_.size()) {
    head();
    if (collected_ == nullptr || collected_->is_read()) {
      end();
      return Bytes{};
    }
    const Bytes bytes = collected_->read();
    if (const std::string problem = collected_->problem(); !problem.empty()) return Error{problem};
    if (bytes.empty()) return Bytes{};
    put_body(is_raw_ ? bytes : body_in(bytes));
  }
  return Bytes(frames_).subspan(given_bytes_);
}

void Feed::drop_front(size_t count) {
  given_bytes_ += count;
}

}  // namespace bellhop::amqp10

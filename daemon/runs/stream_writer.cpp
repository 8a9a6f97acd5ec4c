#include "daemon/runs/stream_writer.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <algorithm>
#include <random>
#include <utility>

#include "daemon/base/backoff.h"
#include "daemon/broker/frame_connection.h"
#include "daemon/broker/private_channel.h"
#include "daemon/broker/queue_kind.h"
#include "proto/reply_codes.h"
#include "proto/run_event.h"

namespace bellhop {

namespace {

using Clock = std::chrono::steady_clock;
using Answer = ControlConnection::Answer;

constexpr Backoff backoff{200, 5000};
constexpr std::chrono::milliseconds batch_pause{50}, idle_max{60'000};
constexpr uint64_t look_again_ms = 1000;
constexpr int heartbeat_s = 30;
constexpr uint16_t events_channel = 2;
// The broker expires whole segments, and its own have 500 MB.
constexpr int64_t segment_bytes = 20'000'000;

// An existing stream is used as it is. Returns why it may be missing: empty if it is there.
Result<std::string> declare_stream(ControlConnection& connection, uint64_t keep_ms) {
  Declaration stream = queue_named(proto::run_stream);
  stream.arguments = {{"x-queue-type", std::string("stream")},
                      {"x-max-age", std::to_string(keep_ms / 1000) + "s"},
                      {"x-stream-max-segment-size-bytes", segment_bytes}};
  const Answer answer = connection.declare(stream);
  if (answer.kind == Answer::Kind::lost) return Error{answer.text};
  if (answer.kind == Answer::Kind::done) return std::string();
  if (answer.code != proto::reply::precondition_failed) return answer.text;
  const auto kind = kind_of_queue(connection, stream.name);
  if (!kind) return Error{kind.error()};
  // Nothing would ever take the events off a queue.
  if (kind.value().type == QueueType::classic || kind.value().type == QueueType::quorum)
    return Error{"queue 'bellhop.runs' is no stream: delete it"};
  return std::string();
}

Result<void> hand_over(FrameConnection& connection, PrivateChannel& channel) {
  while (true) {
    const auto frame = connection.next();
    if (!frame) return Error{frame.error()};
    if (!frame.value()) return {};
    if (frame.value()->channel == channel.id() && !channel.on_frame(*frame.value()))
      return Error{"the broker broke the protocol"};
  }
}

void clear(const FileDescriptor& event) {
  eventfd_t count = 0;
  ::eventfd_read(event.get(), &count);
}

}  // namespace

StreamWriter::StreamWriter(std::string vhost, const EventOutlet& outlet, Quota& unwritten)
    : vhost_(std::move(vhost)),
      outlet_(outlet),
      batches_(vhost_, outlet, unwritten),
      more_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)),
      stop_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  thread_ = std::thread(&StreamWriter::run, this);
}

StreamWriter::~StreamWriter() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    if (broker_fd_ >= 0) ::shutdown(broker_fd_, SHUT_RDWR);
  }
  ::eventfd_write(stop_.get(), 1);
  changed_.notify_all();
  thread_.join();
  batches_.drop_waiting("bellhop ends before the broker has taken them");
}

void StreamWriter::add(std::string_view line) {
  if (!batches_.add(line)) return;
  const std::lock_guard lock(mutex_);  // the thread is not between its look at the batches and its wait
  changed_.notify_all();
  ::eventfd_write(more_.get(), 1);
}

void StreamWriter::hurry() {
  {
    const std::lock_guard lock(mutex_);
    is_hurried_ = true;
  }
  changed_.notify_all();
  ::eventfd_write(more_.get(), 1);
}

void StreamWriter::wait_until_done(Clock::time_point give_up) {
  std::unique_lock lock(mutex_);
  changed_.wait_until(lock, give_up, [this] { return is_done_; });
}

// --- the thread ---

void StreamWriter::run() {
  std::minstd_rand random(std::random_device{}());
  uint32_t pause_ms = 0, failures = 0;  // of connections in a row
  while (wait_for_events(pause_ms)) {
    std::unique_lock lock(mutex_);
    const bool is_last_attempt = is_hurried_;
    lock.unlock();
    const uint64_t confirmed = batches_.confirmed();
    const Result<void> written = write();
    batches_.take_back();
    lock.lock();
    if (is_last_attempt || stopping_) break;
    lock.unlock();
    if (batches_.confirmed() != confirmed) failures = 0;
    pause_ms = written ? 0 : backoff.wait_ms(++failures, random);
    if (!written) batches_.report_failure(written.error());
  }
  const std::lock_guard lock(mutex_);
  is_done_ = true;
  changed_.notify_all();
}

// False: there will be none.
bool StreamWriter::wait_for_events(uint32_t pause_ms) {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, std::chrono::milliseconds(pause_ms), [this] { return stopping_ || is_hurried_; });
  changed_.wait(lock, [this] { return stopping_ || is_hurried_ || batches_.has_waiting(); });
  return !stopping_ && batches_.has_more();
}

// False: stopped. A negative fd takes it back, before it is closed.
bool StreamWriter::lend_to_stop(int fd) {
  const std::lock_guard lock(mutex_);
  broker_fd_ = fd;
  return !stopping_;
}

Result<void> StreamWriter::write() {
  const EventOutlet::Access access = outlet_.access();
  const auto connection = connect(access);
  if (!connection) return Error{connection.error()};
  Result<void> served = serve(*connection.value(), access.config->broker);
  lend_to_stop(-1);
  return served;
}

Result<std::unique_ptr<FrameConnection>> StreamWriter::connect(const EventOutlet::Access& access) {
  const config::Broker& broker = access.config->broker;
  std::string reasons;
  bool is_refused = false;
  for (size_t i = 0; i < broker.urls.size(); ++i) {
    url_ = (url_ + (i == 0 ? 0 : 1)) % broker.urls.size();
    const config::BrokerUrl& url = broker.urls[url_];
    auto opened = ControlConnection::open(broker, url, access.tls, stop_.get());
    std::string reason = opened ? "stopped" : opened.error();
    if (opened && lend_to_stop(opened.value()->fd())) {
      ControlConnection& control = *opened.value();
      const Result<void> logged_in = control.log_in(vhost_, heartbeat_s);
      const auto declared =
          logged_in ? declare_stream(control, access.config->runs_keep_ms) : Error{logged_in.error()};
      if (declared) {
        undeclared_ = declared.value();
        return std::make_unique<FrameConnection>(std::move(opened.value()));
      }
      reason = declared.error();
      is_refused = is_refused || control.was_refused();
    }
    reasons += (reasons.empty() ? "" : "; ") + url.shown + ": " + reason;
    if (!lend_to_stop(-1)) break;
  }
  if (is_refused) batches_.drop_waiting(reasons);
  return Error{reasons};
}

Result<void> StreamWriter::serve(FrameConnection& connection, const config::Broker& at_login) {
  PrivateChannel channel(events_channel, connection.out());
  const EventBatches::Way way{channel, connection.frame_bytes_max(), undeclared_};
  const std::string& refusal = batches_.refusal();
  Clock::time_point posted_at = Clock::now() - batch_pause;
  while (true) {
    clear(more_);
    const auto config = outlet_.access().config;
    std::unique_lock lock(mutex_);
    const bool has_more = batches_.has_more(), is_hurried = is_hurried_;
    lock.unlock();
    if (is_hurried && connection.is_blocked()) return Error{"the broker blocks publishers"};
    const auto since_posted = Clock::now() - posted_at;
    const bool leaves = !refusal.empty() || config->broker != at_login ||
                        (!has_more && (is_hurried || since_posted >= idle_max));
    if (leaves && batches_.unanswered() == 0) {
      connection.close();
      return refusal.empty() ? Result<void>() : Error{refusal};
    }
    uint64_t wait_ms = look_again_ms;
    if (has_more && !leaves && batches_.unanswered() < EventBatches::sent_max) {
      if (is_hurried || since_posted >= batch_pause) {
        batches_.post(way, config->service);
        posted_at = Clock::now();
      }
      wait_ms = static_cast<uint64_t>(
          std::chrono::ceil<std::chrono::milliseconds>(std::max(posted_at + batch_pause - Clock::now(), {}))
              .count());
    }
    if (auto waited = connection.wait(more_.get(), wait_ms); !waited) return waited;
    if (auto handed = hand_over(connection, channel); !handed) return handed;
  }
}

}  // namespace bellhop

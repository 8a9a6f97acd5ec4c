#include "daemon/runs/stream_writer.h"

#include <utility>

#include "daemon/broker/blocking_connect.h"
#include "daemon/broker/existing.h"
#include "daemon/broker/private_channel.h"
#include "daemon/broker/reply_texts.h"
#include "daemon/broker/run_stream.h"
#include "proto/reply_codes.h"
#include "proto/run_event.h"

namespace bellhop {

namespace {

using Clock = std::chrono::steady_clock;
using StreamAnswer = BrokerClient::Answer;

constexpr Backoff backoff{200, 5000};
constexpr std::chrono::milliseconds batch_pause{50}, idle_max{60'000}, close_wait{1000};
constexpr uint64_t look_again_ms = 1000;
constexpr uint16_t heartbeat_s = 30, events_channel = 2;

// An existing stream is used as it is. Returns why it may be missing: empty if it is there.
Result<std::string> declare_stream(BrokerClient& connection, uint64_t keep_ms) {
  if (connection.broker().is_topology_external) return std::string();
  const Declaration stream = run_stream_declaration(keep_ms);
  const StreamAnswer answer = connection.declare(stream);
  if (answer.kind == StreamAnswer::Kind::lost) return Error{answer.text};
  if (answer.kind == StreamAnswer::Kind::done) return std::string();
  if (answer.code != proto::reply::precondition_failed) {
    const StreamAnswer found = connection.declare_passive(stream);
    if (found.kind == StreamAnswer::Kind::done) return std::string();
    // A stream that is down, as just after a restart, returns batches as a missing one does. They must wait.
    const bool is_down = found.code == proto::reply::not_found && !says_no_queue(found.text);
    if (is_down || found.kind == StreamAnswer::Kind::lost) return Error{found.text};
    return answer.text;
  }
  const auto kind = kind_of_queue(connection, stream.name);
  if (!kind) return Error{kind.error()};
  // Nothing would ever take the events off a queue.
  if (kind.value().type == QueueType::classic || kind.value().type == QueueType::quorum)
    return Error{"queue 'bellhop.runs' is not a stream: delete it"};
  return std::string();
}

}  // namespace

StreamWriter::StreamWriter(std::string vhost, const EventOutlet& outlet, Quota& unwritten)
    : vhost_(std::move(vhost)), outlet_(outlet), batches_(vhost_, outlet, unwritten), thread_(backoff) {
  thread_.start([this] { run(); });
}

StreamWriter::~StreamWriter() {
  thread_.stop();
  batches_.drop_waiting("bellhop ends before the broker has taken them");
}

void StreamWriter::add(std::string_view line) {
  if (batches_.add(line)) thread_.wake();
}

void StreamWriter::hurry() {
  is_hurried_ = true;
  thread_.wake();
}

// --- the thread ---

void StreamWriter::run() {
  const auto is_due = [this] { return is_hurried_ || batches_.has_waiting(); };
  while (thread_.wait_until(is_due) && batches_.has_more()) {
    const bool is_last_attempt = is_hurried_;
    const uint64_t confirmed = batches_.confirmed();
    const Result<void> written = write();
    batches_.take_back();
    if (is_last_attempt || thread_.is_stopped()) break;
    if (batches_.confirmed() != confirmed) thread_.forget_failures();
    if (written) continue;
    batches_.report_failure(written.error());
    thread_.wait_until([this] { return is_hurried_.load(); }, thread_.back_off());
  }
  done_.set_value();
}

Result<void> StreamWriter::write() {
  const EventOutlet::Access access = outlet_.access();
  bool is_forbidden = false;
  const auto connection = thread_.connect(
      access.config->broker, access.tls, [this, &access, &is_forbidden](BrokerClient& client) {
        Result<void> logged_in = log_in(client, access.config->runs_keep_ms);
        // Events outwait other refusals, such as that of a token which a reload will replace.
        if (client.lacks_mechanism() || (client.refuses_vhost() && !client.was_refused_for_now()))
          is_forbidden = true;
        return logged_in;
      });
  if (connection) return serve(*connection.value(), access.config->broker);
  if (is_forbidden) batches_.drop_waiting(connection.error());
  return Error{connection.error()};
}

Result<void> StreamWriter::log_in(BrokerClient& connection, uint64_t keep_ms) {
  if (auto logged_in = connection.log_in(vhost_, heartbeat_s); !logged_in) return logged_in;
  const auto declared = declare_stream(connection, keep_ms);
  if (!declared) return Error{declared.error()};
  undeclared_ = declared.value();
  return {};
}

Result<void> StreamWriter::serve(FrameConnection& connection, const config::Broker& at_login) {
  PrivateChannel channel(events_channel, connection.out());
  const EventBatches::Way way{channel, connection.frame_bytes_max(), undeclared_,
                              at_login.is_topology_external};
  const auto take = [&channel](const proto::Frame& frame) {
    return frame.channel != channel.id() || channel.on_frame(frame);
  };
  const std::string& refusal = batches_.refusal();
  Clock::time_point posted_at = Clock::now() - batch_pause;
  while (!thread_.is_stopped()) {
    thread_.take_wake();
    const auto config = outlet_.access().config;
    // In this order, so that the events from before hurry() are seen.
    const bool is_hurried = is_hurried_, has_more = batches_.has_more();
    if (is_hurried && connection.is_blocked()) return Error{"the broker blocks publishers"};
    const auto since_posted = Clock::now() - posted_at;
    const bool leaves = !refusal.empty() || config->broker != at_login ||
                        (!has_more && (is_hurried || since_posted >= idle_max));
    if (leaves && batches_.unanswered() == 0) {
      connection.close(close_wait);
      return refusal.empty() ? Result<void>() : Error{refusal};
    }
    uint64_t wait_ms = look_again_ms;
    if (has_more && !leaves && batches_.unanswered() < EventBatches::sent_max) {
      if (is_hurried || since_posted >= batch_pause) {
        batches_.post(way, config->service);
        posted_at = Clock::now();
      }
      wait_ms = poll_ms_until(posted_at + batch_pause);
    }
    if (auto waited = connection.wait(thread_.wake_fd(), wait_ms); !waited) return waited;
    if (auto handed = connection.hand_over(take); !handed) return handed;
  }
  return {};
}

}  // namespace bellhop

#include "daemon/traces/span_sender.h"

#include <algorithm>
#include <utility>

#include "daemon/base/backoff.h"
#include "daemon/base/version_number.h"
#include "daemon/log/trouble.h"
#include "daemon/os/random_bytes.h"
#include "daemon/traces/run_spans.h"
#include "daemon/traces/span_request.h"
#include "proto/otlp_json.h"
#include "proto/text.h"

namespace bellhop {

namespace {

constexpr size_t waiting_bytes_max = size_t{4} << 20;
// A batch grows beyond 512 spans while the request before it is under way, so a distant collector keeps up.
constexpr size_t batch_bytes_max = size_t{960} << 10;
constexpr uint64_t batch_spans = 512;
constexpr uint64_t send_every_ms = 1000;
constexpr Backoff collector_backoff{1000, 30000};
constexpr std::chrono::milliseconds last_try{2000};
constexpr const char *trouble_spans_held = "spans held", *trouble_spans_dropped = "spans dropped";

}  // namespace

SpanSender::SpanSender(SpanCounts& counts) : counts_(counts), jitter_(std::random_device{}()) {}

SpanSender::~SpanSender() {
  finish({});
}

void SpanSender::use(const std::optional<config::Traces>& traces) {
  const std::lock_guard lock(mutex_);
  if (traces == traces_ || is_finishing_) return;
  if (loop_ == nullptr) {
    auto opened = CurlLoop::open("`traces`");
    if (!opened) return log_error("no spans are sent", {{"reason", opened.error()}});
    loop_ = std::move(opened.value());
    loop_->post([this, uv = loop_->uv()] { timer_ = Timer(uv, [this] { on_timer(); }); });
    random_bytes({reinterpret_cast<uint8_t*>(&next_id_), sizeof next_id_});
  }
  traces_ = traces;
  follows_parent_ = !traces || traces->follows_parent;
  sample_ = traces ? traces->sample : -1;
  if (traces) head_ = proto::otlp_head(traces->resource, version_number());
  loop_->post([this] { timer_.start(0, send_every_ms); });
}

void SpanSender::sample(proto::RunEvent& event) const {
  const double share = sample_.load(std::memory_order_relaxed);
  if (share < 0) return;
  if (const auto context = context_of(event, share, follows_parent_); context.is_sampled())
    event.trace_id = to_hex(context.trace);
}

void SpanSender::add(const proto::RunEvent& event) {
  if (event.trace_id.empty()) return;
  const std::lock_guard lock(mutex_);
  if (batches_.empty() || batches_.back().request.size() >= batch_bytes_max) {
    batches_.push_back({head_});
    bytes_ += head_.size();
  }
  Batch& batch = batches_.back();
  const size_t before = batch.request.size();
  const size_t spans = put_spans(batch.request, event, next_id_);
  const size_t added = batch.request.size() - before;
  if (bytes_ + added > waiting_bytes_max || !traces_) {
    batch.request.resize(before);
    counts_.dropped += spans;
    has_overflowed_ = traces_.has_value();
    if (batch.spans != 0) return;
    bytes_ -= before;
    return batches_.pop_back();
  }
  bytes_ += added;
  batch.spans += spans;
  if (batch.spans >= batch_spans && batch.spans - spans < batch_spans) loop_->post([this] { pump(); });
}

void SpanSender::on_timer() {
  is_due_ = true;
  pump();
}

void SpanSender::pump() {
  const std::lock_guard lock(mutex_);
  if (std::exchange(has_overflowed_, false))
    tell_trouble(trouble_spans_dropped, "full", "spans are dropped",
                 {{"reason", "4 MiB of spans are waiting for the collector"}});
  if (!traces_) {
    timer_.stop();
    return drop_all();
  }
  if (request_ != nullptr) return;
  if (body_ == nullptr) {
    if (batches_.empty()) return emptied_.notify_all();
    Batch& batch = batches_.front();
    if (!is_due_ && !is_finishing_ && batch.spans < batch_spans && batches_.size() == 1) return;
    body_ = std::make_shared<TextBody>(std::move(batch.request.append(proto::otlp_tail)));
    bytes_ += proto::otlp_tail.size();
    body_spans_ = batch.spans;
    batches_.pop_front();
  } else if (!is_due_) {
    return;
  }
  is_due_ = false;
  request_ =
      std::make_unique<SpanRequest>(*loop_, *traces_, body_, std::bind_front(&SpanSender::on_receipt, this));
}

void SpanSender::on_receipt(const SpanReceipt& receipt) {
  request_.reset();
  {
    const std::lock_guard lock(mutex_);
    const std::string url = traces_ ? traces_->url : "";
    const LogFields fields{{"endpoint", url}, if_known("reason", receipt.problem)};
    if (receipt.kind == SpanReceipt::Kind::try_again) {
      tell_trouble(trouble_spans_held, "", "spans wait for the collector", fields);
      if (is_finishing_) return drop_all();
      is_due_ = false;
      const uint64_t wait_ms = collector_backoff.wait_ms(++failures_, jitter_);
      return timer_.start(std::max(wait_ms, receipt.retry_after_ms), send_every_ms);
    }
    const uint64_t dropped =
        receipt.kind == SpanReceipt::Kind::taken ? std::min(receipt.rejected, body_spans_) : body_spans_;
    if (dropped != 0) {
      tell_trouble(trouble_spans_dropped, "", "spans are dropped", fields);
    } else {
      for (const char* kind : {trouble_spans_held, trouble_spans_dropped})
        trouble_over(kind, "", "the collector takes spans again", fields);
      if (batches_.empty())
        trouble_over(trouble_spans_dropped, "full", "there is room for spans again", fields);
    }
    counts_.dropped += dropped;
    counts_.sent += body_spans_ - dropped;
    bytes_ -= std::exchange(body_, nullptr)->size_bytes();
    body_spans_ = failures_ = 0;
  }
  pump();
}

void SpanSender::drop_all() {
  request_.reset();
  body_.reset();
  counts_.dropped += std::exchange(body_spans_, 0);
  for (const Batch& batch : std::exchange(batches_, {})) counts_.dropped += batch.spans;
  bytes_ = 0;
  emptied_.notify_all();
}

void SpanSender::finish(std::chrono::milliseconds at_most) {
  std::unique_lock lock(mutex_);
  if (std::exchange(is_finishing_, true) || loop_ == nullptr) return;
  loop_->post([this] { on_timer(); });
  emptied_.wait_for(lock, std::min(at_most, last_try), [this] { return bytes_ == 0; });
  traces_.reset();
  lock.unlock();
  loop_->stop([this] {
    pump();
    timer_.close();
  });
}

}  // namespace bellhop

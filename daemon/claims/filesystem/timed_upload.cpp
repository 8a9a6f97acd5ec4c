#include "daemon/claims/filesystem/timed_upload.h"

#include <utility>

namespace bellhop {

void TimedUpload::write(Buffer piece, Written written) {
  begin_wait();
  receipts_.push_back({piece.size(), std::move(written)});
  if (upload_ == nullptr) return notify([this] { report_failure(); });
  upload_->write(std::move(piece), [this](size_t) { report_piece(); });
}

void TimedUpload::finish(Done done) {
  begin_wait();
  done_ = std::move(done);
  if (upload_ == nullptr) return notify([this] { report_failure(); });
  upload_->finish([this](Result<Claim> claim) { std::exchange(done_, nullptr)(std::move(claim)); });
}

void TimedUpload::drop() {
  dropped_ = true;
  subscription_.reset();
  receipts_.clear();
  done_ = nullptr;
  if (upload_ != nullptr) std::exchange(upload_, nullptr)->drop();
}

// The time for which the client sends nothing does not count.
void TimedUpload::begin_wait() {
  if (!waits_for_store()) progressed_at_ = MountWatch::Clock::now();
  if (may_expire_ && subscription_ == nullptr)
    subscription_ = core_->alarm.on_timeout([this] { notify([this] { expire_if_due(); }); });
}

// The session's callback may destroy this.
void TimedUpload::report_piece() {
  progressed_at_ = MountWatch::Clock::now();
  const Receipt receipt = std::move(receipts_.front());
  receipts_.pop_front();
  receipt.written(receipt.bytes);
}

// Once the whole store has been silent for the timeout, an upload gets only a short try. Otherwise a backlog
// in the client's socket would take one timeout for each few publishes.
void TimedUpload::expire_if_due() {
  constexpr uint32_t short_try_ms = 1000;
  if (upload_ == nullptr || !waits_for_store()) return;
  const uint32_t timeout_ms = core_->place.timeout_ms;
  const std::chrono::milliseconds patience(core_->watch->silent_ms() >= timeout_ms ? short_try_ms
                                                                                   : timeout_ms);
  if (MountWatch::Clock::now() - progressed_at_ < patience) return;
  failure_ = "store '" + core_->place.name + "': timeout: " + core_->watch->reason();
  std::exchange(upload_, nullptr)->drop();
  report_failure();
}

// Only within notify(), which keeps this alive if a callback drops it.
void TimedUpload::report_failure() {
  while (!receipts_.empty()) report_piece();
  if (done_) std::exchange(done_, nullptr)(Error{failure_});
}

}  // namespace bellhop

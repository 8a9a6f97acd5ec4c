// What a store did, counted: payloads in and out, how long each took, and whether it works at the moment. All
// sessions share a store, so this one has a lock; it is taken once a payload.
#pragma once

#include <array>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string_view>

#include "daemon/metrics/counter.h"
#include "daemon/metrics/store_health.h"

namespace bellhop {

enum class StoreResult : uint8_t { ok, missing, corrupt, unavailable };
inline constexpr std::array<const char*, 4> store_result_names{"ok", "missing", "corrupt", "unavailable"};
enum class StoreOperation : uint8_t { upload, fetch };
inline constexpr std::array<const char*, 2> store_operation_names{"upload", "fetch"};
// Why a request to a bucket was sent again.
enum class RepeatCause : uint8_t { slow, timeout, throttled, credentials, error };
inline constexpr std::array<const char*, 5> repeat_cause_names{"slow", "timeout", "throttled", "credentials",
                                                               "error"};

// A claim's age, in thousandths of its store's retention.
inline constexpr std::array<uint32_t, 5> claim_age_bounds{100, 250, 500, 750, 1000};

struct StoreTotals {
  uint64_t uploads = 0, failed_uploads = 0, uploaded_bytes = 0;
  uint64_t inline_fallbacks = 0;
  // Set while bodies fall back without trying the store: the size of the upload that failed.
  std::optional<uint64_t> bypassed_for_bytes;
  bool is_given_up = false;  // meanwhile: publishes without inline_fallback have stopped waiting for it too
  std::array<uint64_t, store_result_names.size()> fetches{};  // by StoreResult
  std::array<uint64_t, repeat_cause_names.size()> repeats{};  // by RepeatCause
  std::array<Durations, store_operation_names.size()> durations{};
  DurationsOf<claim_age_bounds> claim_ages;
  bool is_failing = false;  // its last three operations could not be done
};

// Any thread.
class StoreMeter {
 public:
  static constexpr uint32_t failing_after = 3;

  void uploaded(uint64_t bytes, uint64_t ms) {
    const std::lock_guard<std::mutex> lock(mutex_);
    ++totals_.uploads;
    totals_.bypassed_for_bytes.reset();
    totals_.is_given_up = false;
    totals_.uploaded_bytes += bytes;
    health_.failed_uploads.reset();
    note(StoreOperation::upload, ms, true);
  }
  void upload_failed(uint64_t ms, std::string_view reason = {}) {
    const std::lock_guard<std::mutex> lock(mutex_);
    ++totals_.failed_uploads;
    health_.note_failed_upload(reason, StoreHealth::Clock::now());
    note(StoreOperation::upload, ms, false, reason);
  }
  // The spool repeats such an upload, and no publish fails. So it only shows whether the store works.
  void background_upload_failed(uint64_t ms, std::string_view reason) {
    const std::lock_guard<std::mutex> lock(mutex_);
    note(StoreOperation::upload, ms, false, reason);
  }
  // Such a failure says nothing about the store.
  void upload_lacked_scratch() {
    const std::lock_guard<std::mutex> lock(mutex_);
    ++totals_.failed_uploads;
  }
  void repeated(RepeatCause cause) {
    const std::lock_guard<std::mutex> lock(mutex_);
    ++totals_.repeats[static_cast<size_t>(cause)];
    if (cause != RepeatCause::slow && cause != RepeatCause::timeout)
      health_.refused_at = std::chrono::steady_clock::now();
  }
  void bypass(uint64_t failed_bytes, bool gives_up = false) {
    const std::lock_guard<std::mutex> lock(mutex_);
    totals_.bypassed_for_bytes = failed_bytes;
    totals_.is_given_up |= gives_up;
  }
  void fell_back() {
    const std::lock_guard<std::mutex> lock(mutex_);
    ++totals_.inline_fallbacks;
  }
  // A store that says no (missing, corrupt) works.
  void fetched(StoreResult result, uint64_t ms, std::string_view reason = {}) {
    const std::lock_guard<std::mutex> lock(mutex_);
    ++totals_.fetches[static_cast<size_t>(result)];
    note(StoreOperation::fetch, ms, result != StoreResult::unavailable, reason);
  }
  // These three are a bucket's final answers to single requests.
  void request_written(uint64_t request_bytes) {
    const std::lock_guard<std::mutex> lock(mutex_);
    health_.note_written(request_bytes);
  }
  void request_too_large(uint64_t request_bytes) {
    const std::lock_guard<std::mutex> lock(mutex_);
    health_.note_too_large(request_bytes, StoreHealth::Clock::now());
  }
  void read_forbidden() {
    const std::lock_guard<std::mutex> lock(mutex_);
    health_.forbidden_read_at = StoreHealth::Clock::now();
  }
  // The cause of its failures is over. A pod that is not ready may get no traffic that would show that.
  void recovered() {
    const std::lock_guard<std::mutex> lock(mutex_);
    failures_in_a_row_ = 0;
    totals_.is_failing = false;
    health_.failure.reset();
    health_.failed_uploads.reset();
  }
  void claim_arrived(uint64_t age_thousandths) {
    const std::lock_guard<std::mutex> lock(mutex_);
    totals_.claim_ages.add(age_thousandths);
  }
  StoreTotals totals() const {
    const std::lock_guard<std::mutex> lock(mutex_);
    return totals_;
  }
  StoreHealth health() const {
    const std::lock_guard<std::mutex> lock(mutex_);
    StoreHealth recent = health_;
    recent.forget_old(StoreHealth::Clock::now());
    return recent;
  }

 private:
  void note(StoreOperation operation, uint64_t ms, bool done, std::string_view reason = {}) {
    totals_.durations[static_cast<size_t>(operation)].add(ms);
    failures_in_a_row_ = done ? 0 : failures_in_a_row_ + 1;
    totals_.is_failing = failures_in_a_row_ >= failing_after;
    health_.failure.reset();
    if (done) health_.succeeded_at = std::chrono::steady_clock::now();
    if (!done)
      health_.failure = StoreHealth::Failure{store_operation_names[static_cast<size_t>(operation)],
                                             StoreHealth::Clock::now(), std::string(reason)};
  }

  mutable std::mutex mutex_;
  StoreTotals totals_;
  StoreHealth health_;
  uint32_t failures_in_a_row_ = 0;
};

}  // namespace bellhop

#include "daemon/claims/filesystem/silence_alarm.h"

#include <algorithm>
#include <utility>

#include "daemon/base/mount_watch.h"
#include "daemon/base/signals_blocked.h"
#include "daemon/log/log_line.h"
#include "daemon/metrics/waits.h"

namespace bellhop {

void SilenceAlarm::start(StoreMeter* meter) {
  const SignalsBlocked blocked;
  thread_ = std::thread([this, meter] { run(meter); });
}

void SilenceAlarm::stop() {
  {
    const std::lock_guard lock(mutex_);
    is_stopping_ = true;
  }
  wake_.notify_all();
  if (thread_.joinable()) thread_.join();
}

SilenceAlarm::Subscription SilenceAlarm::on_timeout(std::function<void()> listener) {
  const std::lock_guard lock(mutex_);
  return {this, [this, entry = listeners_.insert(listeners_.end(), std::move(listener))](void*) {
            const std::lock_guard erasing(mutex_);
            listeners_.erase(entry);
          }};
}

void SilenceAlarm::run(StoreMeter* meter) {
  constexpr uint64_t pause_ms_min = 200;
  pthread_setname_np(pthread_self(), "silence alarm");
  const uint64_t timeout_ms = place_.timeout_ms != 0 ? place_.timeout_ms : UINT64_MAX;
  const uint64_t due_ms = std::min(timeout_ms, MountWatch::silent_after_ms());
  std::optional<Wait> silence;
  bool was_overdue = false, was_slow = false;
  while (true) {
    const uint64_t stuck_ms = watch_.stuck_ms();
    if (const bool is_silent = watch_.is_silent(); is_silent && !silence) {
      silence.emplace("store '" + place_.name + "'").begin();
      log_warn("store is unavailable: publishes and deliveries that need it wait",
               {{"store", place_.name}, {"reason", watch_.reason()}});
    } else if (!is_silent && silence) {
      silence.reset();
      log_info("store answers again", {{"store", place_.name}});
    }
    const bool is_slow = stuck_ms >= MountWatch::silent_after_ms();
    if (!std::exchange(was_slow, is_slow) && is_slow && !silence)
      log_info("store answers, but a listing or another call is slow", {{"store", place_.name}});
    if (stuck_ms >= due_ms) pool_.drop_unwanted();
    const bool is_overdue = stuck_ms >= timeout_ms;
    if (std::exchange(was_overdue, is_overdue) && !is_overdue && meter != nullptr) meter->recovered();
    std::unique_lock lock(mutex_);
    if (is_overdue) {
      for (const auto& listener : listeners_) listener();
    }
    // No call can be due sooner, so none has to wake this thread.
    const std::chrono::milliseconds pause(std::max(pause_ms_min, due_ms - std::min(stuck_ms, due_ms)));
    if (wake_.wait_for(lock, pause, [this] { return is_stopping_; })) return;
  }
}

}  // namespace bellhop

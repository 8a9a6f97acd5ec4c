#include "daemon/claims/filesystem/failure_recorder.h"

#include <unistd.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "daemon/base/fixed_wait.h"
#include "daemon/base/mount_watch.h"
#include "daemon/claims/filesystem/failure_records.h"
#include "daemon/log/trouble.h"

namespace bellhop {

namespace {

constexpr size_t waiting_records_max = 100'000;

}  // namespace

void FailureRecorder::note(FailedStay stay) {
  {
    const std::lock_guard lock(mutex_);
    if (waiting_.size() == waiting_records_max) return warn(stay, "too many records wait for the store");
    waiting_.push_back(std::move(stay));
    if (std::exchange(is_writing_, true)) return;
  }
  write_soon();
}

void FailureRecorder::stop() {
  const std::lock_guard lock(mutex_);
  is_stopped_ = true;
}

void FailureRecorder::write_soon() {
  pool_.run(nullptr, Work::upkeep, [this] { write_waiting(); });
}

void FailureRecorder::write_waiting() {
  while (true) {
    const auto directory = StoreDirectory::open_marked(place_);
    std::unique_lock lock(mutex_);
    const Clock::time_point now = is_stopped_ ? Clock::time_point::max() : Clock::now();
    const auto has_due_look = [this, now] {
      return !second_looks_.empty() && second_looks_.front().due_at <= now;
    };
    is_writing_ = !waiting_.empty() || has_due_look();
    if (!is_writing_) {
      if (second_looks_.empty() || std::exchange(is_pausing_, true)) return;
      lock.unlock();
      return outage_.after_pause([this] { wake_after_pause(); });
    }
    if (!directory && !is_stopped_) {
      lock.unlock();
      return outage_.after_pause([this] { write_soon(); });
    }
    std::vector<FailedStay> noted = std::exchange(waiting_, {});
    lock.unlock();
    std::vector<FailedStay> stays;
    for (; has_due_look(); second_looks_.pop_front()) stays.push_back(std::move(second_looks_.front().stay));
    const size_t second_look_count = stays.size();
    std::ranges::move(noted, std::back_inserter(stays));
    write(directory, stays, second_look_count);
  }
}

void FailureRecorder::wake_after_pause() {
  {
    const std::lock_guard lock(mutex_);
    is_pausing_ = false;
    if (std::exchange(is_writing_, true)) return;
  }
  write_soon();
}

// The first `second_look_count` stays have had a look before.
void FailureRecorder::write(const Result<StoreDirectory>& directory, const std::vector<FailedStay>& stays,
                            size_t second_look_count) {
  const std::chrono::milliseconds pause(fixed_wait_ms("late_record", 2000));
  bool needs_flush = false;
  for (size_t i = 0; i < stays.size(); ++i) {
    const FailedStay& stay = stays[i];
    MountWatch::note_progress();
    // The message has failed again, and its new record has the same name.
    if (stay.event == FailedStay::Event::began)
      std::erase_if(second_looks_, [&stay](const SecondLook& each) {
        return each.stay.key == stay.key && each.stay.queue == stay.queue &&
               each.stay.replays == stay.replays;
      });
    const Result<RecordOutcome> recorded =
        directory ? record_failure(place_, directory.value(), stay) : Error{directory.error()};
    if (!recorded) {
      warn(stay, recorded.error());
    } else if (recorded.value() == RecordOutcome::done) {
      needs_flush = true;
    } else if (i >= second_look_count && second_looks_.size() < waiting_records_max) {
      second_looks_.push_back({stay, Clock::now() + pause});
    }
  }
  if (needs_flush && place_.fsync) (void)fsync(directory.value().fd());
}

void FailureRecorder::warn(const FailedStay& stay, const std::string& reason) const {
  tell_trouble(
      "failure not recorded", place_.name,
      stay.event == FailedStay::Event::began
          ? "cannot protect a failed message's payload, so a sweep removes it when its retention ends"
          : "cannot record that a failed message has left its queue, so its payload may stay for ever",
      {{"store", place_.name}, {"key", stay.key}, {"reason", reason}});
}

}  // namespace bellhop

// Removes objects older than the configured age from a filesystem store. Of all sidecars that share the
// directory, one at a time does it.
//
//     lock file `.bellhop-sweep` ── held by another, or swept a short while ago ──► nothing to do
//          │ flock
//          ▼ its new time is the filesystem's own "now"
//     every regular file that has an object's name and whose time of writing is older ──► unlink
//     unfinished files (file_names.h) older than 24 h ──► unlink
//
// It touches nothing else in the directory, nothing younger, nothing that a longer retention may cover,
// no lasting payload (proto/claim_frame.h), and none of a failed message (failure_records.h).
//
// A file that was both created and last changed before the store's marker may be another program's. It stays,
// with a warning, unless --older-than is given. So a store whose marker was made anew needs one sweep by
// hand. A mount without birth times, and a store without a marker, have no such protection.
//
// Ages are measured by the filesystem's clock. An object that is dated more than 5 minutes ahead of it is
// kept, with a warning. A retention record that is restored from a backup with today's date also covers newer
// payloads; --older-than ignores the records. If the lock file is a hard link, or is no regular file, every
// sweep stops with a warning.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "daemon/claims/filesystem/retention_records.h"
#include "daemon/claims/filesystem/store_directory.h"
#include "daemon/claims/renew_payloads.h"
#include "daemon/claims/store_usage.h"

namespace bellhop {

struct SweepRule {
  std::optional<std::chrono::seconds> age_max;  // of objects; unset: only unfinished files are removed
  std::chrono::seconds pause{0};                // a directory that was swept so recently is left alone
  bool dry_run = false;                         // counts, and removes nothing
  bool overrides_records = false;               // of retentions, lasting payloads and the marker's date
  bool removes_failed = false;
  StoreUsage* usage = nullptr;  // gets each object that is listed
};

struct SweepCounts {
  uint64_t removed = 0, removed_bytes = 0;  // objects
  uint64_t unfinished = 0;
  uint64_t kept = 0;                // objects that are younger, or spared
  uint64_t lasting = 0;             // part of `kept`: old, but their writer had no retention
  uint64_t of_failed_messages = 0;  // likewise: old, but a failed or replayed message needs them
  uint64_t older_than_marker = 0;   // objects, which are part of `kept`, and unfinished files
  uint64_t failed = 0;              // could not be removed; `failure` says why, of the last
  std::string failure;
  // A clock was wrong somewhere. bellhop does not believe such a lock file. Such objects are part of `kept`,
  // and not too old yet.
  uint64_t dated_ahead = 0;
  std::chrono::seconds lock_ahead{0};
  std::vector<RetentionRecord> records;  // those that cover an object older than age_max; with `usage`, all
  std::vector<std::string> damaged_records;
};

// Blocking; any thread. Sweeps once. Nothing: another process sweeps the directory now, or did within
// `pause`. Errors: the store is unavailable, or the lock file cannot be written. Ends early when `stop`
// becomes true.
Result<std::optional<SweepCounts>> sweep_directory(const StorePlace& place, const SweepRule& rule,
                                                   const std::atomic<bool>& stop);

// What an operator must know of a sweep; empty when there is nothing.
std::string problem_of(const StorePlace& place, const SweepCounts& counts);

// Sets the dates by which a sweep goes.
TouchPayload touch_in(StorePlace place);

// Sweeps a directory again and again on a thread of its own, from construction to destruction. An object
// outlives its age by a twenty-fourth of it or by an hour, whichever is shorter. `renew` runs before the
// first sweep, and again when the clock has moved by half a day, as after a host's sleep.
class Retention {
 public:
  Retention(StorePlace place, std::chrono::seconds age_max, RenewPayloads renew = {});
  // Ends it without waiting. Again is harmless.
  void end();
  // Waits for a system call under way.
  ~Retention();
  Retention(const Retention&) = delete;
  Retention& operator=(const Retention&) = delete;

 private:
  void run();
  Result<void> renew_if_due();
  void sweep();

  const StorePlace place_;
  const RenewPayloads renew_;
  time_t renewed_at_ = 0;
  SweepRule rule_;
  std::atomic<bool> stop_ = false;
  std::string last_problem_;  // logged once, until it goes away
  std::mutex mutex_;
  std::condition_variable wake_;
  std::thread thread_;
};

inline constexpr char sweep_lock_name[] = ".bellhop-sweep";

}  // namespace bellhop

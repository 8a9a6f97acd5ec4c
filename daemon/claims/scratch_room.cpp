#include "daemon/claims/scratch_room.h"

#include <sys/statvfs.h>

#include <algorithm>
#include <mutex>

#include "daemon/base/fixed_wait.h"
#include "daemon/os/scratch_file.h"

namespace bellhop {

namespace {

struct ScratchAccounts {
  Quota in_memory{upload_memory_bytes_max}, on_disk{UINT64_MAX};
  Quota growing{UINT64_MAX};  // the part of `on_disk` whose files may still grow
  std::atomic<int> whole_count{0};
  std::mutex mutex;  // for what follows, and for taking from `on_disk`
  ScratchRoom::Clock::time_point arriving_until, first_waits_since, first_until;
};
ScratchAccounts scratch_accounts;

bool scratch_disk_holds(uint64_t upload_bytes, uint64_t growing_bytes) {
  constexpr uint64_t margin_bytes = uint64_t{1} << 20;  // for begun blocks, and for encryption's tags
  const uint64_t written_before = ScratchRoom::written_bytes;
  struct statvfs disk{};
  if (upload_bytes > upload_scratch_bytes_max || statvfs(scratch_folder().c_str(), &disk) != 0) return false;
  const uint64_t written = std::min(written_before, ScratchRoom::written_bytes.load());
  const uint64_t needed_bytes = std::min(upload_bytes - std::min(upload_bytes, written), growing_bytes);
  // A filesystem without a limit reports no blocks.
  return disk.f_blocks == 0 || needed_bytes + margin_bytes <= disk.f_bavail * disk.f_frsize;
}

}  // namespace

std::unique_ptr<ScratchRoom> ScratchRoom::take(uint64_t bytes, Clock::time_point waits_since) {
  static const std::chrono::milliseconds arrival_max(fixed_wait_ms("silent_store", 10'000) / 2);
  ScratchAccounts& all = scratch_accounts;
  auto room = std::make_unique<ScratchRoom>();
  if (bytes <= small_payload_bytes_max) room->in_memory_ = QuotaShare(all.in_memory, bytes);
  if (room->in_memory_) return room;
  const std::lock_guard lock(all.mutex);
  const auto now = Clock::now();
  if (now < all.first_until && all.first_waits_since < waits_since) return nullptr;
  if (const uint64_t promised = all.on_disk.used_bytes();
      promised == 0 || scratch_disk_holds(promised + bytes, all.growing.used_bytes() + bytes)) {
    all.arriving_until = now + arrival_max;
  } else if (all.whole_count != 0 || now < all.arriving_until) {
    all.first_waits_since = waits_since;
    all.first_until = now + std::chrono::milliseconds(10 * ask_again_ms);  // it may never ask again
    return nullptr;
  }
  all.first_until = {};
  room->on_disk_ = QuotaShare(all.on_disk, bytes);
  room->growing_ = QuotaShare(all.growing, bytes);
  return room;
}

// Under the lock, so that take() never sees the room as held by an upload that is not whole.
ScratchRoom::~ScratchRoom() {
  if (!on_disk_) return;
  const std::lock_guard lock(scratch_accounts.mutex);
  set_whole(false);
  on_disk_ = {};
}

void ScratchRoom::set_whole(bool is_whole) {
  if (on_disk_ && std::exchange(is_whole_, is_whole) != is_whole)
    scratch_accounts.whole_count += is_whole ? 1 : -1;
}

}  // namespace bellhop

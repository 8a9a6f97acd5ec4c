#include "daemon/metrics/disk_space.h"

#include <algorithm>
#include <system_error>
#include <thread>

#include "daemon/base/size_text.h"

namespace bellhop {

namespace {
uint64_t percent_taken(uint64_t all, uint64_t free) {
  return all == 0 ? 0 : (all - free) * 100 / all;
}
}  // namespace

uint64_t DiskSpace::used_percent() const {
  return std::max(percent_taken(size_bytes, free_bytes), percent_taken(inodes, free_inodes));
}

std::string DiskSpace::room_text() const {
  const bool lacks_inodes =
      used_percent() > percent_taken(size_bytes, free_bytes) || (inodes != 0 && free_inodes == 0);
  return lacks_inodes ? std::to_string(free_inodes) + " inodes" : size_text(free_bytes);
}

uint64_t DiskSpace::room_for(uint64_t file_bytes) const {
  return inodes != 0 && file_bytes != 0 && free_inodes < free_bytes / file_bytes ? free_inodes * file_bytes
                                                                                 : free_bytes;
}

std::optional<DiskSpace> DiskWatch::space_of(const std::string& store, ReadDiskSpace read) {
  if (!read) return {};
  Reading& reading = readings_[store];
  const auto take_answer = [&reading](int wait_ms) {
    if (reading.next.valid() &&
        reading.next.wait_for(std::chrono::milliseconds(wait_ms)) == std::future_status::ready)
      reading.last = reading.next.get();
  };
  take_answer(0);
  if (reading.next.valid()) return reading.last;
  std::packaged_task<std::optional<DiskSpace>()> task(std::move(read));
  auto next = task.get_future();
  try {
    std::thread(std::move(task)).detach();  // a dead mount must not keep bellhop from ending
  } catch (const std::system_error&) {
    return reading.last;
  }
  reading.next = std::move(next);
  take_answer(250);
  return reading.last;
}

}  // namespace bellhop

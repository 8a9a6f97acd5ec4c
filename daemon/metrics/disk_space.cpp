#include "daemon/metrics/disk_space.h"

#include <system_error>
#include <thread>

namespace bellhop {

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

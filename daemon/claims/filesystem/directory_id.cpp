#include "daemon/claims/filesystem/directory_id.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>
#include <array>
#include "daemon/base/write_fully.h"
#include "daemon/claims/claim_store.h"
#include "daemon/claims/filesystem/file_names.h"
#include "daemon/log/trouble.h"
#include "proto/text.h"

namespace bellhop {

std::string DirectoryId::get() const {
  const std::lock_guard lock(mutex_);
  return id_;
}

void DirectoryId::read(const StoreDirectory& directory) {
  const FileDescriptor marker(
      openat(directory.fd(), marker_name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  std::array<char, 256> bytes{};
  const ssize_t count = marker.is_open() ? ::read(marker.get(), bytes.data(), bytes.size()) : 0;
  std::string_view text(bytes.data(), static_cast<size_t>(std::max<ssize_t>(count, 0)));
  const std::string_view id = trimmed(take_line(text));
  const bool is_good = is_place_id(id) && count < std::ssize(bytes);
  if (!is_good && count > 0)
    tell_trouble(
        "damaged marker", place_.name,
        "the store's marker has no valid id, so its content is ignored: empty it, and restart one bellhop",
        {{"store", place_.name}, {"path", place_.path + "/" + marker_name}});
  const std::lock_guard lock(mutex_);
  id_ = is_good ? id : "";
  directory_ = directory.identity();
  due_ = std::chrono::steady_clock::now() + std::chrono::seconds(marker.is_open() ? 10 : 0);
}

void DirectoryId::read_if_due(const StoreDirectory& directory) {
  std::unique_lock lock(mutex_);
  if (directory_ == directory.identity() && std::chrono::steady_clock::now() < due_) return;
  lock.unlock();
  read(directory);
}

// On a mount without locks two sidecars may each append a line. The first counts.
void DirectoryId::write_if_missing(const StoreDirectory& directory) {
  if (!get().empty()) return;
  const FileDescriptor marker(
      openat(directory.fd(), marker_name, O_WRONLY | O_APPEND | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!marker.is_open()) return;
  (void)flock(marker.get(), LOCK_EX);
  struct stat status{};
  if (fstat(marker.get(), &status) == 0 && S_ISREG(status.st_mode) && status.st_nlink == 1 &&
      status.st_size == 0) {
    const std::string uuid = plain_uuid();
    // It is not flushed: an id that a crash takes away is made anew, as for a store that was moved.
    (void)write_fully(marker.get(), uuid.substr(uuid.size() - place_id_bytes) + "\n");
  }
  read(directory);
}

}  // namespace bellhop

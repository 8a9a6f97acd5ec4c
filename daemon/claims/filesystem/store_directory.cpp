#include "daemon/claims/filesystem/store_directory.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/sysmacros.h>

#include <atomic>
#include <cerrno>
#include <ctime>

#include "daemon/base/full_path.h"
#include "daemon/base/mount_watch.h"
#include "daemon/base/shell_word.h"
#include "daemon/claims/filesystem/bare_mount_point.h"
#include "daemon/claims/filesystem/file_names.h"
#include "daemon/os/errno_text.h"

namespace bellhop {

namespace {

constexpr time_t unfinished_age_max_s = 24 * 60 * 60;

Error unavailable(const StorePlace& place, const std::string& why) {
  return {fmt::format("store '{}' is unavailable: {}", place.name, why)};
}

}  // namespace

Result<StoreDirectory> StoreDirectory::open(const StorePlace& place, int access) {
  FileDescriptor fd(::open(place.path.c_str(), access | O_DIRECTORY | O_CLOEXEC));
  if (fd.is_open()) return StoreDirectory(std::move(fd));
  const int error = errno;
  struct stat status{};
  if (error == EACCES && ::stat(place.path.c_str(), &status) == 0) {
    return unavailable(place, fmt::format("{}: {}: it belongs to {}; bellhop runs as uid {}", place.path,
                                          errno_text(error), owner_and_mode(status), geteuid()));
  }
  return unavailable(place, fmt::format("{}: {}", place.path, errno_text(error)));
}

Result<StoreDirectory> StoreDirectory::open_marked(const StorePlace& place) {
  auto directory = open(place);
  if (!directory) return directory;
  if (const auto marker = directory.value().check_marker(place); !marker) return Error{marker.error()};
  return directory;
}

bool gets_marker(const StorePlace& place) {
  return place.marker_required && place.makes_marker &&
         !(place.distrusts_root_disk && may_be_bare_mount_point(place.path));
}

StoreDirectory::StoreDirectory(FileDescriptor fd) : fd_(std::move(fd)) {
#ifdef STATX_INO  // musl has no statx before 1.2.5
  // fstat would ask a network mount's server for the times.
  struct statx known{};
  if (statx(fd_.get(), "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &known) == 0) {
    identity_ = {makedev(known.stx_dev_major, known.stx_dev_minor), known.stx_ino};
    return;
  }
#endif
  struct stat status{};
  if (fstat(fd_.get(), &status) == 0) identity_ = {status.st_dev, status.st_ino};
}

bool StoreDirectory::is_same_as(const StoreDirectory& other) const {
  return identity_ == other.identity_ && (identity_.first != 0 || identity_.second != 0);
}

bool StoreDirectory::has_marker() const {
  struct stat status{};
  return fstatat(fd(), marker_name, &status, AT_SYMLINK_NOFOLLOW) == 0;
}

Result<void> StoreDirectory::check_marker(const StorePlace& place) const {
  if (!place.marker_required || has_marker()) return {};
  const std::string advice =
      gets_marker(place)    ? "a bellhop that is started while the store is there writes it"
      : !place.makes_marker ? "with marker: existing, bellhop does not write it"
                            : fmt::format(
                                  "It is on the root filesystem, so mount its volume. If only this host uses "
                                  "the store, run `touch {}` as bellhop's user, or set marker: required",
                                  shell_word(full_path(place.path) + "/" + marker_name));
  return unavailable(
      place, fmt::format("marker gone: {} has no {} (is it mounted? {})", place.path, marker_name, advice));
}

Result<void> StoreDirectory::write_marker(const StorePlace& place, bool sync_directory) const {
  if (has_marker()) return {};
  const AsOwner as_owner(owner_of_new_files(place));
  FileDescriptor marker(
      openat(fd(), marker_name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0644));
  const auto failed = [&place] {
    return unavailable(place,
                       fmt::format("cannot write {}/{}: {}", place.path, marker_name, errno_text(errno)));
  };
  if (!marker.is_open()) return errno == EEXIST ? Result<void>() : failed();
  // It counts even without its id, for which the disk may be too full. Others must read it, so it is as open
  // as can be; a mount that sets no modes gives it its own.
  (void)fchmod(marker.get(), 0644);
  if (place.fsync && fsync(marker.get()) != 0) return failed();
  if (!sync_directory || fsync(fd()) == 0) return {};
  return Error{fmt::format("fsync of the directory: {}", errno_text(errno))};
}

std::optional<FileOwner> StoreDirectory::owner_of_new_files(const StorePlace& place) const {
  auto owner = owner_to_act_as(fd(), marker_name);
  if (owner && place.group) owner->gid = *place.group;
  return owner;
}

std::unique_ptr<DIR, int (*)(DIR*)> StoreDirectory::list() const {
  FileDescriptor listing(openat(fd(), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  std::unique_ptr<DIR, int (*)(DIR*)> entries(listing.is_open() ? fdopendir(listing.get()) : nullptr,
                                              &closedir);
  if (entries) (void)listing.release();  // closedir closes it
  return entries;
}

// The way through /proc is slower. Before Linux 6.10 the other needs a capability, and fails with ENOENT.
// A sandbox may refuse it too.
int link_unnamed(int fd, int directory_fd, const std::string& name) {
  static std::atomic<bool> needs_proc{false};
  if (!needs_proc) {
    if (linkat(fd, "", directory_fd, name.c_str(), AT_EMPTY_PATH) == 0) return 0;
    if (errno != ENOENT && errno != EPERM && errno != EINVAL) return errno;
  }
  const std::string source = fmt::format("/proc/self/fd/{}", fd);
  if (linkat(AT_FDCWD, source.c_str(), directory_fd, name.c_str(), AT_SYMLINK_FOLLOW) != 0) return errno;
  needs_proc = true;
  return 0;
}

size_t sweep_unfinished(const StoreDirectory& directory) {
  const auto entries = directory.list();
  if (!entries) return 0;
  size_t removed = 0;
  const time_t now = ::time(nullptr);
  while (const dirent* entry = readdir(entries.get())) {
    MountWatch::note_progress();
    if (!is_unfinished_name(entry->d_name)) continue;
    struct stat status{};
    if (fstatat(directory.fd(), entry->d_name, &status, AT_SYMLINK_NOFOLLOW) != 0) continue;
    if (!S_ISREG(status.st_mode) || now - status.st_mtime < unfinished_age_max_s) continue;
    if (unlinkat(directory.fd(), entry->d_name, 0) == 0) ++removed;
  }
  return removed;
}

}  // namespace bellhop

#include "daemon/claims/filesystem/unfinished_object.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <utility>

#include "daemon/base/mount_watch.h"
#include "daemon/claims/filesystem/file_names.h"
#include "daemon/os/errno_text.h"

namespace bellhop {

namespace {

constexpr uint64_t writeback_bytes_min = 8 * 1024 * 1024;
constexpr uint64_t unsent_bytes_max = 4 * writeback_bytes_min;
constexpr std::chrono::seconds surely_unswept_for{5};

// Linux holds the directory's lock for all round trips of a create or a rename. O_EXCL would add one, and a
// random key cannot exist. Until seal() has set the configured group, no other group may read the file.
int create_in(const StorePlace& place, const UploadDirectory& directory, const std::string& name) {
  if (name.empty()) return openat(directory.fd(), ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, place.mode);
  constexpr int flags = O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC;
  if (!directory.can.is_network) return openat(directory.fd(), name.c_str(), flags | O_EXCL, 0600);
  return openat(directory.fd(), name.c_str(), flags, place.group ? 0600 : place.mode);
}

}  // namespace

Result<UnfinishedObject> UnfinishedObject::create(const StorePlace& place, UploadDirectories& directories,
                                                  const std::string& key) {
  auto opened = directories.open(key);
  if (!opened) return Error{opened.error()};
  UploadDirectory& directory = *opened.value();
  const Abilities& can = directory.can;
  std::string name = can.unnamed_files ? std::string() : can.is_network ? key : unfinished_name(key);
  const AsOwner as_owner(directory.owner);
  FileDescriptor file(create_in(place, directory, name));
  if (file.is_open())
    return UnfinishedObject(place, key, std::move(opened.value()), std::move(file), std::move(name));
  const int error = errno;
  directory.has_failed = true;
  struct stat status{};
  const std::string whose = error == EACCES && fstat(directory.fd(), &status) == 0
                                ? ": it belongs to " + owner_and_mode(status)
                                : "";
  return Error{fmt::format("store '{}': cannot create a file in {}: {}{}", place.name, place.path,
                           errno_text(error), whose)};
}

UnfinishedObject::UnfinishedObject(const StorePlace& place, std::string key,
                                   std::shared_ptr<UploadDirectory> directory, FileDescriptor file,
                                   std::string name)
    : place_(&place),
      key_(std::move(key)),
      directory_(std::move(directory)),
      file_(std::move(file)),
      name_(std::move(name)) {}

UnfinishedObject::UnfinishedObject(UnfinishedObject&& other) noexcept
    : place_(other.place_),
      key_(std::move(other.key_)),
      directory_(std::move(other.directory_)),
      file_(std::move(other.file_)),
      name_(std::exchange(other.name_, {})),
      written_bytes_(other.written_bytes_),
      started_bytes_(other.started_bytes_) {}

UnfinishedObject::~UnfinishedObject() {
  file_ = FileDescriptor();  // NFS would only rename an open file
  if (name_.empty()) return;
  const AsOwner as_owner(directory_->owner);
  unlinkat(directory_->fd(), name_.c_str(), 0);
}

Error UnfinishedObject::failed(const char* what, int error) const {
  return {fmt::format("store '{}': cannot {} {} in {}: {}", place_->name, what, key_, place_->path,
                      errno_text(error))};
}

Result<void> UnfinishedObject::append(std::span<iovec> pieces) {
  while (!pieces.empty()) {
    if (pieces.front().iov_len == 0) {
      pieces = pieces.subspan(1);
      continue;
    }
    const ssize_t done =
        writev(file_.get(), pieces.data(), static_cast<int>(std::min<size_t>(pieces.size(), IOV_MAX)));
    if (done < 0 && errno == EINTR) continue;
    if (done <= 0) return failed("write", done < 0 ? errno : EIO);
    MountWatch::note_progress();
    written_bytes_ += static_cast<uint64_t>(done);
    auto left = static_cast<size_t>(done);
    while (left != 0) {
      iovec& piece = pieces.front();
      const size_t taken = std::min(left, piece.iov_len);
      piece.iov_base = static_cast<char*>(piece.iov_base) + taken;
      piece.iov_len -= taken;
      left -= taken;
      if (piece.iov_len == 0) pieces = pieces.subspan(1);
    }
  }
  return start_writeback();
}

// A large file goes to the disk while it arrives, not all at once when the last byte has come.
Result<void> UnfinishedObject::start_writeback() {
  const bool is_network = directory_->can.is_network;
  if ((!place_->fsync && !is_network) || written_bytes_ - started_bytes_ < writeback_bytes_min) return {};
  sync_file_range(file_.get(), static_cast<off_t>(started_bytes_),
                  static_cast<off_t>(written_bytes_ - started_bytes_), SYNC_FILE_RANGE_WRITE);
  started_bytes_ = written_bytes_;
  // A last flush of gigabytes would look like a hang. A wait takes the error that the fsync would report.
  if (is_network && written_bytes_ > unsent_bytes_max &&
      sync_file_range(file_.get(), 0, static_cast<off_t>(written_bytes_ - unsent_bytes_max),
                      SYNC_FILE_RANGE_WAIT_BEFORE) != 0 &&
      errno != ENOSYS && errno != EPERM)
    return failed("write", errno);
  return {};
}

Result<void> UnfinishedObject::seal() {
  const AsOwner as_owner(directory_->owner);
  // Before its key is known, so that no reader ever meets a file that it may not read.
  if (place_->group && fchown(file_.get(), static_cast<uid_t>(-1), *place_->group) != 0) {
    return failed("set the group of", errno);
  }
  if (auto set = set_mode(); !set) return set;
  if (needs_flush_in_place()) return {};
  // A network mount may keep what it is given, and need not send it before a rename.
  if (place_->fsync) return fsync(file_.get()) == 0 ? Result<void>{} : failed("fsync", errno);
  // It tells at a close that it could not put it anywhere. Of a local file this costs nothing.
  const int copy = fcntl(file_.get(), F_DUPFD_CLOEXEC, 0);
  if (copy < 0 || close(copy) != 0) return failed("close", errno);
  return {};
}

Result<void> UnfinishedObject::set_mode() {
  if (!directory_->can.set_mode || directory_->keeps_mode) return {};
  struct stat status{};
  if ((directory_->can.unnamed_files || directory_->can.is_network) && !directory_->changes_mode) {
    const bool has_mode = fstat(file_.get(), &status) == 0 && (status.st_mode & 07777) == place_->mode;
    (has_mode ? directory_->keeps_mode : directory_->changes_mode) = true;
    if (has_mode) return {};
  }
  return fchmod(file_.get(), place_->mode) == 0 ? Result<void>{} : failed("set the mode of", errno);
}

// The key is fresh, so there is nothing that a rename could replace.
Result<void> UnfinishedObject::put_in_place() {
  const AsOwner as_owner(directory_->owner);
  const int directory = directory_->fd();
  if (name_.empty()) {
    if (const int error = link_unnamed(file_.get(), directory, key_); error != 0)
      return failed("link", error);
  } else if (name_ == key_) {
    // A sweep cannot tell a stalled upload from an old payload. Only an open asks the server for certain.
    if (std::chrono::steady_clock::now() - directory_->opened_at > surely_unswept_for &&
        !FileDescriptor(openat(directory, key_.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC)).is_open())
      return failed("find", errno);
  } else if (renameat(directory, name_.c_str(), directory, key_.c_str()) != 0) {
    return failed("rename", errno);
  }
  name_ = key_;
  return {};
}

}  // namespace bellhop

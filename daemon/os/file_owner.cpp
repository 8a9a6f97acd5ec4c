#include "daemon/os/file_owner.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/fsuid.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <filesystem>

#include "daemon/base/full_path.h"
#include "daemon/base/shell_word.h"
#include "daemon/os/accounts.h"

namespace bellhop {

namespace {

std::atomic<bool> is_own_user_kept = false;

// The C library's setgroups() would change all threads.
void set_groups_of_thread(const std::vector<gid_t>& groups) {
#ifdef SYS_setgroups32
  ::syscall(SYS_setgroups32, groups.size(), groups.data());
#else
  ::syscall(SYS_setgroups, groups.size(), groups.data());
#endif
}

}  // namespace

void keep_own_user() {
  is_own_user_kept = true;
}

bool keeps_own_user() {
  return is_own_user_kept;
}

std::optional<FileOwner> other_user_of(int folder_fd, const char* sidecars_file) {
  struct stat folder{};
  if (::geteuid() != 0 || ::fstat(folder_fd, &folder) != 0) return std::nullopt;
  // The file also shows which group the sidecar's new files get.
  struct stat file{};
  if (::fstatat(folder_fd, sidecars_file, &file, AT_SYMLINK_NOFOLLOW) == 0 && file.st_uid != 0 &&
      (folder.st_uid == 0 || folder.st_uid == file.st_uid))
    return FileOwner{file.st_uid, file.st_gid, folder.st_gid};
  if (folder.st_uid == 0) return std::nullopt;
  return FileOwner{folder.st_uid, folder.st_gid, folder.st_gid};
}

std::optional<FileOwner> owner_to_act_as(int folder_fd, const char* sidecars_file) {
  if (keeps_own_user()) return std::nullopt;
  const auto owner = other_user_of(folder_fd, sidecars_file);
  const AsOwner as_owner(owner);
  return owner && !is_denied(folder_fd, ".", W_OK | X_OK) ? owner : std::nullopt;
}

AsOwner::AsOwner(const std::optional<FileOwner>& owner) {
  if (!owner) return;
  const int error = errno;
  is_active_ = true;
  groups_before_.resize(static_cast<size_t>(std::max(::getgroups(0, nullptr), 0)));
  if (::getgroups(static_cast<int>(groups_before_.size()), groups_before_.data()) < 0) groups_before_.clear();
  set_groups_of_thread({owner->folder_gid});
  gid_before_ = static_cast<gid_t>(::setfsgid(owner->gid));
  uid_before_ = static_cast<uid_t>(::setfsuid(owner->uid));
  errno = error;
}

AsOwner::~AsOwner() {
  if (!is_active_) return;
  const int error = errno;
  ::setfsuid(uid_before_);
  ::setfsgid(gid_before_);
  set_groups_of_thread(groups_before_);
  errno = error;
}

bool is_denied(int folder_fd, const char* path, int access) {
  return ::faccessat(folder_fd, path, access, AT_EACCESS) != 0 && errno == EACCES;
}

std::string shown_user(uid_t uid) {
  return fmt::format("uid {} ({})", uid, user_name(uid));
}

std::string owner_and_mode(const struct stat& status) {
  return fmt::format("{}, gid {} ({}), mode {:04o}", shown_user(status.st_uid), status.st_gid,
                     group_name(status.st_gid), status.st_mode & 07777);
}

std::string chown_command(const std::string& options, uid_t uid, const std::string& folder) {
  // chown -R does not follow a symbolic link that it is given.
  std::error_code error;
  const std::string real = std::filesystem::canonical(folder, error).string();
  return fmt::format("`sudo chown {}{}{} {}`", options, options.empty() ? "" : " ", uid,
                     shell_word(error ? full_path(folder) : real));
}

}  // namespace bellhop

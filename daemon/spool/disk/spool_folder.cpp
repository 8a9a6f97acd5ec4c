#include "daemon/spool/disk/spool_folder.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "daemon/base/full_path.h"
#include "daemon/base/shell_word.h"
#include "daemon/log/log_line.h"
#include "daemon/os/errno_text.h"
#include "daemon/spool/disk/spool_owner.h"

namespace bellhop {

namespace {

std::string holder_of(int lock) {
  char text[32];
  const ssize_t got = ::pread(lock, text, sizeof text, 0);
  return got <= 0 ? std::string("another process") : "process " + std::string(text, static_cast<size_t>(got));
}

std::string why_not_made(const std::string& path, int error) {
  std::string text =
      "cannot be made: " + errno_text(error) +
      "; the folder above spool.path must exist, and bellhop's user must be able to write there";
  struct stat above{};
  if (error != EACCES || ::stat(folder_above(path).c_str(), &above) != 0) return text;
  return text + ". That folder belongs to " + owner_and_mode(above) + "; `sudo install -d -m 700 -o " +
         std::to_string(::geteuid()) + " " + shell_word(full_path(path)) +
         "` makes the spool's folder for this user";
}

void warn_if_meant_for_another_user(const std::string& path) {
  const auto user = keeps_own_user() ? intended_spool_user(path) : std::nullopt;
  if (!user) return;
  log_warn(
      "bellhop runs as root in another user's folder, so that user may be unable to open the spool "
      "afterwards",
      {{"path", path},
       {"owner", shown_user(user->uid)},
       {"advice",
        "if bellhop is meant to run as that user, stop it and run " + chown_command("-R", user->uid, path)}});
}

}  // namespace

Result<SpoolFolder> SpoolFolder::open(const std::string& path) {
  const std::string name = "spool " + path;
  if (::mkdir(path.c_str(), 0700) != 0 && errno != EEXIST)
    return Error{name + ": " + why_not_made(path, errno)};
  if (const auto problem = find_owner_problem(path, ::geteuid()))
    return Error{name + ": " + problem->text + "; " + problem->remedy};
  warn_if_meant_for_another_user(path);
  // A power cut must not take a new folder away. Where bellhop may not read the parent, it made none.
  const FileDescriptor parent(::open((path + "/..").c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (parent.is_open()) ::fsync(parent.get());
  FileDescriptor lock(::open((path + "/" + spool_lock_name).c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  if (!lock.is_open()) return Error{name + ": bellhop cannot write there: " + errno_text(errno)};
  if (::flock(lock.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno == EWOULDBLOCK)
      return Error{name + ": " + holder_of(lock.get()) +
                   " uses it; each bellhop needs a spool.path of its own"};
    return Error{name + ": cannot be locked: " + errno_text(errno)};
  }
  const std::string self = std::to_string(::getpid());
  // Only for whoever finds it locked.
  [[maybe_unused]] const bool is_written =
      ::ftruncate(lock.get(), 0) == 0 && ::pwrite(lock.get(), self.data(), self.size(), 0) > 0;
  return SpoolFolder(path, std::move(lock));
}

Result<bool> SpoolFolder::is_in_use(const std::string& path) {
  if (::access(path.c_str(), R_OK | X_OK) != 0) return Error{"spool " + path + ": " + errno_text(errno)};
  const FileDescriptor lock(::open((path + "/" + spool_lock_name).c_str(), O_RDONLY | O_CLOEXEC));
  if (!lock.is_open())
    return Error{"spool " + path + ": no bellhop has used it yet: its file `lock`: " + errno_text(errno)};
  return ::flock(lock.get(), LOCK_SH | LOCK_NB) != 0;
}

}  // namespace bellhop

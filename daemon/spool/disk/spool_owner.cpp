#include "daemon/spool/disk/spool_owner.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <filesystem>

#include "daemon/base/full_path.h"
#include "daemon/os/file_descriptor.h"

namespace bellhop {

namespace {

// The folder may hold other things too, such as a volume's lost+found, an export, or a copy of a database.
bool is_name_of_spool(const std::string& name) {
  return name == spool_lock_name || name == "local-payloads" ||
         (name.starts_with("messages-") && (name.ends_with(".db") || name.ends_with(".db-wal")));
}

// "PATH belongs to ...", or empty if `uid` can use it. A payload is only read and removed.
std::string closed_by_owner(const std::string& path, uid_t uid, int file_access) {
  struct stat status{};
  if (::stat(path.c_str(), &status) != 0 || status.st_uid == uid ||
      !is_denied(AT_FDCWD, path.c_str(), S_ISDIR(status.st_mode) ? R_OK | W_OK | X_OK : file_access))
    return {};
  return path + " belongs to " + owner_and_mode(status);
}

std::string first_closed_below(const std::string& folder, uid_t uid) {
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator each(folder, error), end; !error && each != end;
       each.increment(error)) {
    const bool is_on_top = each.depth() == 0;
    if (is_on_top && !is_name_of_spool(each->path().filename().string())) {
      each.disable_recursion_pending();
      continue;
    }
    if (std::string found = closed_by_owner(each->path().string(), uid, is_on_top ? R_OK | W_OK : R_OK);
        !found.empty())
      return found;
  }
  return {};
}

FileDescriptor open_folder_path(const std::string& path) {
  return FileDescriptor(::open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
}

}  // namespace

std::string folder_above(const std::string& spool_path) {
  const auto path = std::filesystem::path(full_path(spool_path)).lexically_normal();
  return (path.has_filename() ? path : path.parent_path()).parent_path().string();
}

std::optional<OwnerProblem> find_owner_problem(const std::string& spool_path, uid_t uid) {
  const std::string folder = closed_by_owner(spool_path, uid, F_OK),
                    below = first_closed_below(spool_path, uid);
  const std::string& found = folder.empty() ? below : folder;
  if (found.empty()) return std::nullopt;
  // The path may be a mistake, such as /var/lib, whose contents must keep their owners.
  const bool is_only_folder = below.empty() && !is_denied(AT_FDCWD, spool_path.c_str(), R_OK | X_OK);
  return OwnerProblem{
      fmt::format("{}, so {} cannot use the spool", found, shown_user(uid)),
      fmt::format("if bellhop is meant to run as uid {}, give it the spool with {}; otherwise "
                  "run bellhop as the owner",
                  uid, chown_command(is_only_folder ? "" : "-R", uid, spool_path))};
}

std::optional<FileOwner> intended_spool_user(const std::string& spool_path) {
  if (auto user = other_user_of(open_folder_path(spool_path).get(), spool_lock_name)) return user;
  return other_user_of(open_folder_path(folder_above(spool_path)).get(), ".");
}

std::optional<FileOwner> spool_owner_to_act_as(const std::string& spool_path) {
  // SQLite opens its files by their full paths.
  const std::string path = full_path(spool_path);
  // Only the owner of the lock can be the sidecar, even if the folder is another user's.
  struct stat folder{};
  struct stat lock{};
  if (::geteuid() != 0 || ::stat(path.c_str(), &folder) != 0 ||
      ::lstat((path + "/" + spool_lock_name).c_str(), &lock) != 0 || lock.st_uid == 0)
    return std::nullopt;
  const FileOwner owner{lock.st_uid, lock.st_gid, folder.st_gid};
  const AsOwner as_owner(owner);
  if (is_denied(AT_FDCWD, path.c_str(), R_OK | W_OK | X_OK) || find_owner_problem(path, owner.uid))
    return std::nullopt;
  return owner;
}

}  // namespace bellhop

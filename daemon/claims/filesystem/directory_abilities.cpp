#include "daemon/claims/filesystem/directory_abilities.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/magic.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include <cerrno>

#include "daemon/claims/filesystem/file_names.h"
#include "daemon/claims/filesystem/mapped_piece.h"
#include "daemon/log/log_line.h"
#include "daemon/os/errno_text.h"

namespace bellhop {

namespace {

// A disk that is in trouble may be able to all the same: what needs it fails, and is told.
bool is_trouble(int error) {
  return error == EIO || error == ENOSPC || error == EDQUOT || error == ESTALE || error == EINTR;
}

bool is_network_mount(int fd) {
  struct statfs status{};
  if (fstatfs(fd, &status) != 0) return false;
  const auto type = static_cast<uint32_t>(status.f_type);
  return type == NFS_SUPER_MAGIC || type == SMB2_SUPER_MAGIC || type == CIFS_SUPER_MAGIC;
}

// Makes `file` without a name, and gives it one. Returns what the mount lacks for that; empty: nothing.
std::string try_unnamed(const StoreDirectory& directory, const std::string& name, FileDescriptor& file) {
  file = FileDescriptor(openat(directory.fd(), ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600));
  if (!file.is_open()) return fmt::format("O_TMPFILE ({})", errno_text(errno));
  const int error = link_unnamed(file.get(), directory.fd(), name);
  return error == 0 ? "" : fmt::format("links to files without a name ({})", errno_text(error));
}

// One try. Empty: nothing could be tried, since no file can be made at all; whoever uploads is told why.
std::optional<Abilities> try_abilities(const StorePlace& place, const StoreDirectory& directory,
                                       const std::string& name) {
  const AsOwner as_owner(directory.owner_of_new_files(place));
  Abilities found;
  found.flush_at_once = is_local(directory.fd());
  found.is_network = is_network_mount(directory.fd());
  found.sync_directory = !found.is_network;  // there Linux sends no request for it
  const bool tries_unnamed = place.unnamed_files && !found.is_network;
  FileDescriptor file;
  const std::string lack = tries_unnamed ? try_unnamed(directory, name, file) : "";
  found.unnamed_files = tries_unnamed && lack.empty();
  if (!found.unnamed_files) {
    file = FileDescriptor(
        openat(directory.fd(), name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600));
    if (!file.is_open()) return {};
    if (!lack.empty())
      log_info("bellhop writes under an unfinished name, and renames",
               {{"store", place.name}, {"path", place.path}, {"lacks", lack}});
  }
  if (fchmod(file.get(), place.mode) != 0 && !is_trouble(errno)) {
    found.set_mode = false;
    log_warn("the mount cannot set a file's mode: payloads get the mount's mode",
             {{"store", place.name}, {"path", place.path}, {"reason", errno_text(errno)}});
  }
  if (place.fsync && found.sync_directory && fsync(directory.fd()) != 0 && !is_trouble(errno)) {
    found.sync_directory = false;
    log_warn(
        "the mount cannot fsync a directory: after a crash of the host the names of new payloads may be "
        "missing",
        {{"store", place.name}, {"path", place.path}, {"reason", errno_text(errno)}});
  }
  file = FileDescriptor();
  unlinkat(directory.fd(), name.c_str(), 0);
  return found;
}

}  // namespace

Abilities DirectoryAbilities::of(const StorePlace& place, const StoreDirectory& directory,
                                 const std::string& fresh_key) {
  const dev_t device = directory.identity().first;
  std::lock_guard lock(mutex_);
  if (tried_ == device) return found_;
  const auto found = try_abilities(place, directory, unfinished_name(fresh_key));
  if (!found) return {place.unnamed_files, true, true, false};
  tried_ = device;
  found_ = *found;
  return found_;
}

}  // namespace bellhop

#include "daemon/cli/doctor/roots_files.h"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <memory>

#include "daemon/base/mount_watch.h"
#include "daemon/os/file_owner.h"
#include "proto/claim_frame.h"

namespace bellhop {

RootsFiles find_roots_files(const std::string& folder) {
  constexpr size_t listed_max = 200;  // on a network mount, each costs a round trip
  const std::unique_ptr<DIR, int (*)(DIR*)> entries(::opendir(folder.c_str()), &::closedir);
  if (!entries) return {};
  const int folder_fd = ::dirfd(entries.get());
  const auto owner = other_user_of(folder_fd, ".");
  const uid_t uid = owner ? owner->uid : ::geteuid();
  if (uid == 0) return {};
  const AsOwner as_owner(owner);
  RootsFiles found;
  for (size_t listed = 0; listed < listed_max; ++listed) {
    const dirent* const entry = ::readdir(entries.get());
    if (entry == nullptr) break;
    MountWatch::note_progress();
    const std::string name = entry->d_name;
    struct stat status{};
    if ((!name.starts_with(".bellhop-") && !proto::is_issued_name(name)) ||
        ::fstatat(folder_fd, name.c_str(), &status, AT_SYMLINK_NOFOLLOW) != 0 || status.st_uid != 0)
      continue;
    if (found.remedy.empty())
      found.remedy = fmt::format("if bellhop is meant to run as uid {}, give it root's files with {}", uid,
                                 chown_command("-R --from=0", uid, folder));
    // Root does not know the owner's further groups, and the file may be shared through one of them.
    const bool may_be_shared = owner && status.st_gid != 0 && (status.st_mode & S_IRGRP) != 0;
    if (may_be_shared || !is_denied(folder_fd, name.c_str(), R_OK)) continue;
    found.unreadable = fmt::format("{} cannot read {}/{}, which belongs to {}", shown_user(uid), folder, name,
                                   owner_and_mode(status));
    break;
  }
  return found;
}

}  // namespace bellhop

#include "daemon/claims/filesystem/sharing.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <vector>

#include "daemon/base/mount_watch.h"
#include "daemon/claims/filesystem/file_names.h"

namespace bellhop {

namespace {

struct PayloadSample {
  size_t tried = 0, denied = 0;
  struct stat last_denied{};
};

PayloadSample open_payloads_of_others(const StoreDirectory& directory, uid_t own) {
  constexpr size_t listed_max = 200, tried_max = 20;  // on a network mount, each costs a round trip
  PayloadSample sample;
  const auto entries = directory.list();
  for (size_t listed = 0; entries && listed < listed_max && sample.tried < tried_max; ++listed) {
    const dirent* const entry = readdir(entries.get());
    if (entry == nullptr) break;
    MountWatch::note_progress();
    struct stat status{};
    if (kind_of_file(entry->d_name) != FileKind::object ||
        fstatat(directory.fd(), entry->d_name, &status, AT_SYMLINK_NOFOLLOW) != 0 ||
        !S_ISREG(status.st_mode) || status.st_uid == own)
      continue;
    sample.tried++;
    const FileDescriptor file(
        openat(directory.fd(), entry->d_name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
    if (file.is_open() || errno != EACCES) continue;
    sample.denied++;
    sample.last_denied = status;
  }
  return sample;
}

bool is_own_group(gid_t group) {
  std::vector<gid_t> groups(static_cast<size_t>(std::max(getgroups(0, nullptr), 0)));
  return group == getegid() || (getgroups(static_cast<int>(groups.size()), groups.data()) > 0 &&
                                std::ranges::contains(groups, group));
}

}  // namespace

std::string find_sharing_problem(const StorePlace& place, const std::string& own_key, bool is_written) {
  const auto directory = StoreDirectory::open(place);
  if (!directory) return {};
  // A mount or a setgid directory may give files another owner than the process.
  struct stat own{};
  if (fstatat(directory.value().fd(), own_key.c_str(), &own, AT_SYMLINK_NOFOLLOW) != 0) {
    own.st_uid = geteuid();
    own.st_gid = getegid();
  }
  const PayloadSample sample = open_payloads_of_others(directory.value(), own.st_uid);
  if (sample.denied != 0)
    return fmt::format("uid {} cannot read {} of {} sampled payloads, such as one with {}", geteuid(),
                       sample.denied, sample.tried, owner_and_mode(sample.last_denied));
  // The marker has the group that its sidecar's payloads get without `group`. An empty one was made by hand,
  // and root is more often an operator than a sidecar.
  struct stat marker{};
  if (place.group || ((place.mode | own.st_mode) & S_IROTH) != 0 || geteuid() == 0 ||
      fstatat(directory.value().fd(), marker_name, &marker, AT_SYMLINK_NOFOLLOW) != 0 ||
      marker.st_size == 0 || marker.st_uid == own.st_uid || marker.st_gid == own.st_gid)
    return {};
  if (!is_written && (sample.tried != 0 || is_own_group(marker.st_gid))) return {};
  return fmt::format(
      "its marker has {}, but this sidecar's files get gid {}, so one may not read the other's payloads",
      owner_and_mode(marker), own.st_gid);
}

}  // namespace bellhop

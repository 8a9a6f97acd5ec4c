#include "daemon/claims/filesystem/run_files.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "daemon/base/mount_watch.h"
#include "daemon/claims/filesystem/directory_id.h"
#include "daemon/claims/filesystem/failure_records.h"
#include "daemon/claims/filesystem/file_names.h"
#include "daemon/claims/key_prefix.h"
#include "daemon/os/errno_text.h"

namespace bellhop {

namespace {

// Its prefix is empty if the file is not about a payload.
RunObject file_named(std::string_view name) {
  if (const std::string_view object = object_of_record(name); !object.empty())
    return {RunObject::Kind::record, key_prefix_of(object), {}};
  const bool is_object = kind_of_file(name) == FileKind::object;
  return {is_object ? RunObject::Kind::payload : RunObject::Kind::unfinished,
          key_prefix_of(object_of_file(name)),
          {}};
}

}  // namespace

RunObjects find_run_files(const StorePlace& place, const std::set<std::string, std::less<>>& prefixes) {
  const auto directory = StoreDirectory::open_marked(place);
  if (!directory) return {{}, {"it cannot be listed: " + directory.error()}};
  const MountWatch::Listing listing(place.path);
  const auto entries = directory.value().list();
  if (!entries) return {{}, {"it cannot be listed: " + errno_text(errno)}};
  DirectoryId id(place);
  id.read(directory.value());
  RunObjects found{.place = id.get()};
  for (errno = 0; const dirent* entry = readdir(entries.get()); errno = 0) {
    MountWatch::note_progress();
    RunObject file = file_named(entry->d_name);
    if (!prefixes.contains(file.prefix)) continue;
    file.name = entry->d_name;
    if (struct stat status{};
        fstatat(directory.value().fd(), entry->d_name, &status, AT_SYMLINK_NOFOLLOW) == 0) {
      file.size_bytes = static_cast<uint64_t>(status.st_size);
      file.written_at_s = status.st_mtime;
      if (status.st_nlink > 1)
        found.problems.push_back(file.name + " has a hard link, under which its payload stays");
    }
    found.objects.push_back(std::move(file));
  }
  if (errno != 0) found.problems.push_back("it cannot be listed to its end: " + errno_text(errno));
  return found;
}

RunObjects erase_run_files(const StorePlace& place, std::vector<RunObject> files) {
  RunObjects done{std::move(files)};
  const auto directory = StoreDirectory::open_marked(place);
  if (!directory) {
    done.problems.push_back("nothing is erased: " + directory.error());
    return done;
  }
  uint64_t failed = 0;
  std::string first_failure;
  for (RunObject& file : done.objects) {
    MountWatch::note_progress();
    file.is_erased = unlinkat(directory.value().fd(), file.name.c_str(), 0) == 0 || errno == ENOENT;
    if (!file.is_erased && failed++ == 0) first_failure = errno_text(errno) + ": " + file.name;
  }
  if (failed != 0)
    done.problems.push_back(
        fmt::format("{} of its files cannot be removed; the first: {}", failed, first_failure));
  // Some network filesystems cannot flush a directory, and need not.
  if (fsync(directory.value().fd()) != 0 && errno != EINVAL)
    done.problems.push_back("the files may come back after a power cut: fsync: " + errno_text(errno));
  return done;
}

}  // namespace bellhop

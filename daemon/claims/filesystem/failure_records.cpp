#include "daemon/claims/filesystem/failure_records.h"

#include <unistd.h>

#include <cerrno>

#include "daemon/base/mount_watch.h"
#include "daemon/claims/payload_hash.h"
#include "daemon/os/errno_text.h"
#include "proto/claim_frame.h"
#include "proto/text.h"

namespace bellhop {

namespace {

constexpr std::string_view failed_record_prefix = ".bellhop-failed.";
constexpr std::string_view replayed_record_prefix = ".bellhop-replayed.";
constexpr size_t stay_hash_bytes = 16;

Result<void> create_empty_record(const StorePlace& place, const StoreDirectory& directory,
                                 const std::string& name) {
  const AsOwner as_owner(directory.owner_of_new_files(place));
  const FileDescriptor file(
      openat(directory.fd(), name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644));
  if (!file.is_open() && errno != EEXIST) return Error{errno_text(errno)};
  return {};
}

bool is_file_gone(const StoreDirectory& directory, const std::string& name) {
  return faccessat(directory.fd(), name.c_str(), F_OK, 0) != 0 && errno == ENOENT;
}

}  // namespace

Result<RecordOutcome> record_failure(const StorePlace& place, const StoreDirectory& directory,
                                     const FailedStay& stay) {
  const std::string object = proto::object_name(stay.key);
  if (is_file_gone(directory, object)) return RecordOutcome::done;
  PayloadHash hash;
  hash.update(as_bytes(std::to_string(stay.replays) + " " + stay.queue));
  const std::string failed =
      std::string(failed_record_prefix) + hash.hex().substr(0, stay_hash_bytes) + "." + object;
  if (stay.event == FailedStay::Event::began) {
    if (const auto created = create_empty_record(place, directory, failed); !created)
      return Error{created.error()};
    return RecordOutcome::done;
  }
  // An application's own queue may have such a name, and the broker's dead letters have no record either.
  if (stay.event == FailedStay::Event::consumed && is_file_gone(directory, failed))
    return RecordOutcome::no_record;
  if (stay.event != FailedStay::Event::discarded) {
    const std::string replayed = std::string(replayed_record_prefix) + object;
    unlinkat(directory.fd(), replayed.c_str(), 0);
    if (const auto created = create_empty_record(place, directory, replayed); !created)
      return Error{created.error()};
  }
  if (unlinkat(directory.fd(), failed.c_str(), 0) != 0 && errno != ENOENT) return Error{errno_text(errno)};
  return RecordOutcome::done;
}

std::string_view object_of_record(std::string_view name) {
  if (take_prefix(name, failed_record_prefix))
    take_part(name, '.');
  else if (!take_prefix(name, replayed_record_prefix))
    return {};
  return proto::is_own_name(name) ? name : std::string_view();
}

Result<FailureRecordsByObject> read_failure_records(const StoreDirectory& directory) {
  const auto entries = directory.list();
  if (!entries) return Error{errno_text(errno)};
  FailureRecordsByObject all;
  for (errno = 0; const dirent* entry = readdir(entries.get()); errno = 0) {
    MountWatch::note_progress();
    const std::string_view name = entry->d_name, object = object_of_record(name);
    if (object.empty()) continue;
    const bool is_failed = name.starts_with(failed_record_prefix);
    FailureRecords& records = all[std::string(object)];
    records.names.emplace_back(entry->d_name);
    records.is_kept = records.is_kept || is_failed;
    if (is_failed) continue;
    struct stat status{};
    const bool is_dated = fstatat(directory.fd(), entry->d_name, &status, AT_SYMLINK_NOFOLLOW) == 0;
    records.replayed_at = is_dated ? status.st_mtime : ::time(nullptr);
  }
  if (errno != 0) return Error{errno_text(errno)};
  return all;
}

void remove_stale_records(const StoreDirectory& directory, const FailureRecordsByObject& all) {
  for (const auto& [object, records] : all) {
    MountWatch::note_progress();
    if (!is_file_gone(directory, object)) continue;
    for (const std::string& name : records.names) unlinkat(directory.fd(), name.c_str(), 0);
  }
}

}  // namespace bellhop

#include "daemon/claims/filesystem/retention_records.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <array>
#include <cerrno>
#include <cstdio>
#include <set>
#include "config/units.h"
#include "daemon/base/mount_watch.h"
#include "daemon/base/write_fully.h"
#include "daemon/claims/filesystem/file_names.h"
#include "daemon/log/trouble.h"
#include "daemon/os/errno_text.h"
#include "proto/text.h"

namespace bellhop {

namespace {

constexpr std::string_view record_prefix = ".bellhop-retention.", endless = "never";
constexpr time_t covered_s = 3600, renewal_s = 600;
constexpr size_t record_bytes_max = 256;

// A listing may miss a name that is renamed meanwhile, as on btrfs. A new date needs no room on the disk.
bool renew_in_place(const StorePlace& place, const StoreDirectory& directory, const std::string& name,
                    const std::string& text) {
  const FileDescriptor file(
      openat(directory.fd(), name.c_str(), O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  struct stat status{};
  // Through a hard link it would overwrite another file of bellhop's.
  if (!file.is_open() || fstat(file.get(), &status) != 0 || !S_ISREG(status.st_mode) || status.st_nlink != 1)
    return false;
  (void)write_fully(file.get(), text);
  if (ftruncate(file.get(), static_cast<off_t>(text.size())) != 0 || futimens(file.get(), nullptr) != 0)
    return false;
  if (place.fsync) (void)fsync(file.get());
  return true;
}

// A rename replaces a record that this user may not write. Where that is forbidden, the old one gets a new
// date.
Result<void> write_record(const StorePlace& place, const StoreDirectory& directory) {
  const std::string name = std::string(record_prefix) +
                           (place.retention_s ? std::to_string(*place.retention_s) : std::string(endless));
  const std::string text = place.recorded_service.substr(0, record_bytes_max - 1) + "\n";
  if (renew_in_place(place, directory, name, text)) return {};
  const AsOwner as_owner(directory.owner_of_new_files(place));
  const std::string draft = unfinished_name(plain_uuid());
  const FileDescriptor file(
      openat(directory.fd(), draft.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file.is_open()) return Error{errno_text(errno)};
  if (place.group) std::ignore = fchown(file.get(), static_cast<uid_t>(-1), *place.group);
  (void)fchmod(file.get(), 0664);
  // Its name and date are enough for a sweep. The payload's commit flushes the directory.
  (void)write_fully(file.get(), text);
  if (place.fsync) (void)fsync(file.get());
  if (renameat(directory.fd(), draft.c_str(), directory.fd(), name.c_str()) == 0) return {};
  const int error = errno;
  unlinkat(directory.fd(), draft.c_str(), 0);
  if (utimensat(directory.fd(), name.c_str(), nullptr, AT_SYMLINK_NOFOLLOW) == 0) return {};
  return Error{name + ": " + errno_text(error)};
}

// False: the directory could not be listed to its end.
bool add_record_names(const StoreDirectory& directory, std::set<std::string>& names) {
  const auto entries = directory.list();
  if (!entries) return false;
  for (errno = 0; const dirent* entry = readdir(entries.get()); errno = 0) {
    MountWatch::note_progress();
    if (std::string_view(entry->d_name).starts_with(record_prefix)) names.emplace(entry->d_name);
  }
  return errno == 0;
}

std::string service_in(const StoreDirectory& directory, const char* name) {
  const FileDescriptor file(openat(directory.fd(), name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  std::array<char, record_bytes_max> bytes{};
  const ssize_t count = file.is_open() ? pread(file.get(), bytes.data(), bytes.size(), 0) : 0;
  return count > 0 ? std::string(trimmed({bytes.data(), static_cast<size_t>(count)})) : "unknown";
}

}  // namespace

bool RetentionRecord::was_in_use_at(time_t time) const {
  return time - covered_s <= renewed_at;
}

bool RetentionRecord::covers(time_t written_at, time_t now) const {
  return was_in_use_at(written_at) && (!length || now - written_at <= length->count());
}

std::string RetentionRecord::shown_length() const {
  return length ? config::show_time(static_cast<uint64_t>(length->count()) * 1000) : std::string(endless);
}

std::vector<RetentionRecord> read_retention_records(const StoreDirectory& directory,
                                                    std::vector<std::string>& damaged) {
  // What cannot be read may cover any payload.
  const RetentionRecord unreadable{std::nullopt, "unknown (a record cannot be read)", ::time(nullptr)};
  // A writer that may not write its record renews it by a rename, which one listing may miss.
  std::set<std::string> names;
  for (int listing = 0; listing < 2; ++listing) {
    if (!add_record_names(directory, names)) return {unreadable};
  }
  std::vector<RetentionRecord> records;
  for (const std::string& name : names) {
    const std::string_view length = std::string_view(name).substr(record_prefix.size());
    const auto length_s = whole_number<uint32_t>(length);
    struct stat status{};
    if (fstatat(directory.fd(), name.c_str(), &status, AT_SYMLINK_NOFOLLOW) != 0) return {unreadable};
    if ((!length_s && length != endless) || !S_ISREG(status.st_mode) ||
        status.st_size > off_t{record_bytes_max}) {
      damaged.push_back(name);
      continue;
    }
    records.push_back({std::optional<std::chrono::seconds>(length_s), service_in(directory, name.c_str()),
                       status.st_mtime});
  }
  return records;
}

void RetentionRecorder::renew_if_due(const StorePlace& place, const StoreDirectory& directory) {
  if (place.recorded_service.empty()) return;
  const std::lock_guard lock(mutex_);
  const time_t now = ::time(nullptr);
  if (directory_ == directory.identity() && std::abs(now - renewed_at_) < renewal_s) return;
  if (const auto written = write_record(place, directory); !written)
    return tell_trouble(
        "retention not recorded", place.name,
        "cannot record the retention, so a sidecar with a shorter one may remove these payloads",
        {{"store", place.name}, {"reason", written.error()}});
  directory_ = directory.identity();
  renewed_at_ = now;
}

}  // namespace bellhop

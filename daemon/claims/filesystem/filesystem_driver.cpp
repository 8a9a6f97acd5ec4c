#include "daemon/claims/filesystem/filesystem_driver.h"

#include <sys/statvfs.h>
#include <unistd.h>

#include "config/problems.h"
#include "config/units.h"
#include "daemon/base/printable.h"
#include "daemon/claims/filesystem/filesystem_store.h"
#include "daemon/claims/filesystem/retention.h"
#include "daemon/claims/filesystem/run_files.h"
#include "daemon/claims/filesystem/sharing.h"

namespace bellhop {

namespace {

// Without the group, whose lookup may block or fail.
StorePlace place_without_group(const std::string& name, config::FilesystemStore files) {
  files.group.clear();
  return FilesystemStore::place_of(name, files).value();
}

// A bare mount point would give the numbers of the disk beneath it.
ReadDiskSpace disk_space_of(StorePlace place) {
  return [place = std::move(place)]() -> std::optional<DiskSpace> {
    const MountWatch::Call call(MountWatch::of(place.path).get());
    const auto directory = StoreDirectory::open_marked(place);
    struct statvfs disk{};
    if (!directory || fstatvfs(directory.value().fd(), &disk) != 0) return {};
    const uint64_t size_bytes = (disk.f_blocks - disk.f_bfree + disk.f_bavail) * disk.f_frsize;
    if (size_bytes == 0) return {};
    const bool lacks_inodes = disk.f_files != 0 && disk.f_favail == 0;
    const bool is_read_only = (disk.f_flag & ST_RDONLY) != 0 || is_denied(directory.value().fd(), ".", W_OK);
    return DiskSpace{size_bytes, lacks_inodes ? 0 : disk.f_bavail * disk.f_frsize, disk.f_files,
                     std::min(disk.f_favail, disk.f_files), is_read_only};
  };
}

// Only writers leave records, and their sweeps ignore a reader's retention. So the longest record of the
// newest payload's time counts, and this configuration only where there is none.
Result<StoreUsage> usage_of(const StorePlace& place) {
  StoreUsage usage;
  const std::atomic<bool> stop = false;
  const auto swept = sweep_directory(place, {.age_max = {}, .dry_run = true, .usage = &usage}, stop);
  if (!swept) return Error{swept.error()};
  const auto& by_age = usage.bytes_by_age_minutes;
  const time_t newest = ::time(nullptr) - (by_age.empty() ? 0 : by_age.rbegin()->first * 60);
  constexpr uint64_t never = UINT64_MAX;
  const uint64_t own_s = place.retention_s.value_or(place.recorded_service.empty() ? 0 : never);
  uint64_t longest_s = 0;
  for (const RetentionRecord& each : swept.value().value_or(SweepCounts()).records) {
    const uint64_t length_s = each.length ? static_cast<uint64_t>(each.length->count()) : never;
    if (length_s <= longest_s || !each.was_in_use_at(newest)) continue;
    longest_s = length_s;
    usage.retention_source = length_s == own_s ? "" : "recorded by service '" + each.service + "'";
  }
  if (longest_s == 0) longest_s = own_s;
  if (longest_s != 0 && longest_s != never) usage.retention = std::optional(longest_s * 1000);
  return usage;
}

class FilesystemDriver : public StoreDriver {
 public:
  FilesystemDriver(const config::Store& configured, const config::FilesystemStore& files)
      : StoreDriver(configured, {.type = "filesystem",
                                 .retention_ms = files.retention_ms,
                                 .directory = files.path,
                                 .touch = touch_in(place_without_group(configured.name, files)),
                                 .disk_space = disk_space_of(place_without_group(configured.name, files))}),
        files_(files) {}

  Result<std::unique_ptr<StoreBackend>> open(StoreUse use) const override;
  std::string describe() const override;
  Result<void> check_mount() const override;
  void adopt_directory() const override {
    auto place = FilesystemStore::place_of(store.name, files_);
    if (!place) return;
    place.value().distrusts_root_disk = false;
    FilesystemStore opened(std::move(place.value()), store.keys, files_.retention_ms);
    opened.prepare(true);
    opened.close();
  }

  Result<void> check_marker() const override {
    const StorePlace place = place_without_group(store.name, files_);
    const auto directory = StoreDirectory::open(place);
    return !directory || gets_marker(place) ? Result<void>() : directory.value().check_marker(place);
  }
  std::string sharing_problem(const std::string& own_key, bool is_written) const override {
    const auto place = FilesystemStore::place_of(store.name, files_);
    return place ? find_sharing_problem(place.value(), own_key, is_written) : "";
  }
  // Removes now what retention would remove within the hour. Without an age it removes only unfinished files.
  int sweep(const SweepJob& job) const override;
  std::optional<Result<StoreUsage>> usage() const override;
  RunObjects find_runs(const RunSearch& search) const override;
  RunObjects erase(const std::vector<RunObject>& objects, bool dry_run,
                   const ShowCount& show_count) const override;

 private:
  // `work` returns a Result, and owns all that it uses.
  template <typename Work>
  auto unless_silent(const Work& work) const -> decltype(work()) {
    auto answer = MountWatch::of(files_.path)->ask(work);
    if (!answer) return Error{"store '" + store.name + "' is unavailable: " + answer.error()};
    return std::move(answer.value());
  }

  const config::FilesystemStore& files_;
};

Result<std::unique_ptr<StoreBackend>> FilesystemDriver::open(StoreUse use) const {
  auto place = FilesystemStore::place_of(store.name, files_);
  if (!place) return Error{place.error()};
  if (use == StoreUse::trial) place.value().marker_required = false;
  if (use != StoreUse::serve) place.value().recorded_service.clear();
  if (use == StoreUse::serve) {
    const auto is_file = MountWatch::of(files_.path)
                             ->ask(
                                 [path = files_.path] {
                                   struct stat status{};
                                   return ::stat(path.c_str(), &status) == 0 && !S_ISDIR(status.st_mode);
                                 },
                                 FilesystemStore::slow_start_ms);
    if (is_file && is_file.value())
      return Error{"store '" + store.name + "': " + files_.path + " is not a directory"};
  }
  return std::unique_ptr<StoreBackend>(
      new FilesystemStore(std::move(place.value()), store.keys, files_.retention_ms));
}

std::string FilesystemDriver::describe() const {
  return "filesystem " + config::quoted(files_.path) + ", mode " + config::show_mode(files_.mode) +
         (files_.group.empty() ? "" : ", group " + config::quoted(files_.group)) +
         (files_.fsync ? ", fsync" : ", no fsync") +
         (files_.timeout_ms != 0 ? ", timeout " + config::show_time(files_.timeout_ms) : "") +
         (!files_.marker_required      ? ", marker optional"
          : files_.distrusts_root_disk ? ""
          : files_.makes_marker        ? ", marker required"
                                       : ", marker must exist") +
         (files_.retention_ms ? ", objects removed after " + config::show_time(*files_.retention_ms) : "");
}

int FilesystemDriver::sweep(const SweepJob& job) const {
  const std::optional<uint64_t> older_than_ms = job.older_than_ms ? job.older_than_ms : files_.retention_ms;
  std::ostream &out = job.out, &err = job.err;
  const auto place = FilesystemStore::place_of(store.name, files_);
  if (!place) {
    err << place.error() << '\n';
    return 1;
  }
  SweepRule rule;
  rule.dry_run = job.dry_run;
  rule.overrides_records = job.older_than_ms.has_value();
  rule.removes_failed = job.includes_failed;
  if (older_than_ms) rule.age_max = std::chrono::seconds(*older_than_ms / 1000);
  const auto swept = unless_silent([place, rule] {
    const std::atomic<bool> stop = false;
    return sweep_directory(place.value(), rule, stop);
  });
  if (!swept) {
    err << swept.error() << '\n';
    return 1;
  }
  if (!swept.value()) {
    err << "store '" << store.name << "': another bellhop sweeps " << files_.path << " at this moment\n";
    return 1;
  }
  const SweepCounts& counts = *swept.value();
  const char* const done = job.dry_run ? " would be removed" : " removed";
  out << "store '" << store.name << "', " << files_.path << ": ";
  if (older_than_ms)
    out << counts.removed << " objects older than " << config::show_time(*older_than_ms) << " ("
        << counts.removed_bytes << " bytes)" << done << ", ";
  else
    out << "no retention and no --older-than, so no object is too old, ";
  out << counts.unfinished << " unfinished files" << done << ", " << counts.kept << " objects left\n";
  if (counts.of_failed_messages != 0)
    out << "spared for failed messages: " << counts.of_failed_messages
        << " objects (--include-failed removes them too)\n";
  for (const RetentionRecord& each : counts.records)
    out << (rule.overrides_records ? "--older-than overrides" : "spared for") << " the retention of service '"
        << printable_line(each.service) << "' (" << each.shown_length() << "): " << each.payloads
        << " objects\n";
  if (const std::string problem = problem_of(place.value(), counts); !problem.empty())
    err << printable_line(problem) << '\n';
  return counts.failed == 0 ? 0 : 1;
}

// Unlike stat, statvfs is never answered from a network mount's cache.
Result<void> FilesystemDriver::check_mount() const {
  return unless_silent([path = files_.path] {
    struct statvfs disk{};
    (void)statvfs(path.c_str(), &disk);
    return Result<void>();
  });
}

std::optional<Result<StoreUsage>> FilesystemDriver::usage() const {
  if (const auto mount = check_mount(); !mount) return Error{mount.error()};
  return unless_silent([place = place_without_group(store.name, files_)] { return usage_of(place); });
}

RunObjects FilesystemDriver::find_runs(const RunSearch& search) const {
  auto found = MountWatch::of(files_.path)
                   ->ask([place = place_without_group(store.name, files_), prefixes = search.prefixes] {
                     return find_run_files(place, prefixes);
                   });
  return found ? std::move(found.value()) : RunObjects{{}, {"it cannot be listed: " + found.error()}};
}

RunObjects FilesystemDriver::erase(const std::vector<RunObject>& objects, bool dry_run,
                                   const ShowCount& /*show_count*/) const {
  if (dry_run) return {objects};
  auto done = MountWatch::of(files_.path)->ask([place = place_without_group(store.name, files_), objects] {
    return erase_run_files(place, objects);
  });
  return done ? std::move(done.value()) : RunObjects{objects, {"it has stopped answering: " + done.error()}};
}

}  // namespace

std::unique_ptr<StoreDriver> filesystem_driver(const config::Store& store,
                                               const config::FilesystemStore& files) {
  return std::make_unique<FilesystemDriver>(store, files);
}

}  // namespace bellhop

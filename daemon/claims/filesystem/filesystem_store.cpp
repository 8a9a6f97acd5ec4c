#include "daemon/claims/filesystem/filesystem_store.h"

#include <fcntl.h>
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <future>
#include <span>
#include <thread>
#include <tuple>
#include <utility>

#include "daemon/claims/filesystem/file_names.h"
#include "daemon/claims/filesystem/filesystem_fetch.h"
#include "daemon/claims/filesystem/filesystem_upload.h"
#include "daemon/claims/filesystem/timed_upload.h"
#include "daemon/claims/left_behind.h"
#include "daemon/log/log_line.h"
#include "daemon/os/accounts.h"
#include "daemon/os/errno_text.h"
#include "proto/claim_frame.h"
#include "proto/uuid.h"

namespace bellhop {

namespace {

// One session alone may have twelve at work on its uploads, or on its fetches; whoever comes then finds one
// of its own.
constexpr ThreadShares shares{.threads_max = 16, .one_kind_max = 14, .one_line_max = 12};
constexpr int verifying_niceness = 10;

// More than there are processors would only wait for each other, and take the processors from the sessions.
ThreadShares verifying_shares() {
  const size_t count = std::clamp<size_t>(std::thread::hardware_concurrency(), 2, 12);
  return {.threads_max = count, .one_kind_max = count, .one_line_max = count, .niceness = verifying_niceness};
}

ObjectLook stat_file(FilesystemCore& core, const std::string& key) {
  const StorePlace& place = core.place;
  using enum ObjectLook::Kind;
  const auto directory = StoreDirectory::open(place);
  if (!directory) return {unavailable, directory.error()};
  struct stat status{};
  const auto look = [&] {
    return fstatat(directory.value().fd(), key.c_str(), &status, AT_SYMLINK_NOFOLLOW) == 0 ? 0 : errno;
  };
  int error = look();
  if (error == ENOENT) {
    core.id.read(directory.value());
    if (const auto marker = directory.value().check_marker(place); !marker)
      return {unavailable, marker.error()};
    error = look();  // the object may have come back together with the marker
  }
  if (error == ENOENT) return ObjectLook::gone();
  if (error != 0)
    return {unavailable, fmt::format("store '{}' is unavailable: {}", place.name, errno_text(error))};
  if (!S_ISREG(status.st_mode)) return {no_object, "is there, but is not a regular file"};
  if (status.st_nlink > 1)
    return {no_object, fmt::format("its file has {} names (hard links), an object has one", status.st_nlink)};
  return {present, {}, static_cast<uint64_t>(status.st_size), int64_t{status.st_mtime}};
}

void prepare_directory(FilesystemCore& core, bool is_new) {
  const StorePlace& place = core.place;
  struct stat status{};
  const auto directory = StoreDirectory::open(place);
  if (!directory) {
    log_warn("store is not there: until it is bellhop nacks publishes that need it, and holds deliveries",
             {{"store", place.name},
              {"key", "stores." + place.name + ".path"},
              {"reason", directory.error()},
              {"advice",
               place.makes_marker
                   ? "mount it; for a new store, create the folder and the empty file .bellhop-store in it"
               : place.marker_required ? "mount it"
                                       : "mount or create it"}});
    core.wait.begin(directory.error());
    return;
  }
  core.id.read(directory.value());
  const auto marker_before = directory.value().check_marker(place);
  if (faccessat(directory.value().fd(), ".", W_OK | X_OK, AT_EACCESS) != 0) {
    const int error = errno;
    fstat(directory.value().fd(), &status);
    log_warn("store is read-only for bellhop: bellhop nacks publishes that need it",
             {{"store", place.name},
              {"key", "stores." + place.name + ".path"},
              {"path", place.path},
              {"reason", errno_text(error)},
              {"owner", owner_and_mode(status)},
              {"bellhop_uid", geteuid()},
              if_known("advice", marker_before
                                     ? ""
                                     : "give the folder to bellhop's user and start bellhop again; where "
                                       "no bellhop shall write, set marker: optional")});
    if (!marker_before) core.wait.begin(marker_before.error());
    return;
  }
  if (const auto user = keeps_own_user() ? other_user_of(directory.value().fd(), marker_name) : std::nullopt)
    log_warn("bellhop runs as root in another user's store, so that user may be unable to read its payloads",
             {{"store", place.name},
              {"owner", shown_user(user->uid)},
              {"advice", "if bellhop is meant to run as that user, stop it and run " +
                             chown_command("-R --from=0", user->uid, place.path)}});
  const bool sync_directory =
      core.abilities.of(place, directory.value(), plain_uuid()).sync_directory && place.fsync;
  if (is_new && gets_marker(place)) {
    auto written = directory.value().write_marker(place, sync_directory);
    if (!written) log_warn("store gets no marker", {{"store", place.name}, {"reason", written.error()}});
  }
  if (place.marker_required) core.id.write_if_missing(directory.value());
  if (auto marker = directory.value().check_marker(place); !marker) {
    log_warn(gets_marker(place)
                 ? "store has no marker: set `marker: optional` for a directory that no bellhop writes to"
                 : "store has no marker: mount its volume",
             {{"store", place.name}, {"key", "stores." + place.name + ".path"}, {"reason", marker.error()}});
    core.wait.begin(marker.error());
  }
}

}  // namespace

void remove_object(const std::shared_ptr<FilesystemCore>& core, const std::string& key) {
  auto under_way = core->keys_under_way.add(key);
  core->pool.run(nullptr, Work::upkeep, [place = &core->place, core, key, under_way] {
    if (!proto::is_issued_name(key)) return;
    const auto directory = StoreDirectory::open(*place);
    if (!directory) {
      tell_left_behind(place->name, key, directory.error());
    } else if (unlinkat(directory.value().fd(), key.c_str(), 0) != 0 && errno != ENOENT) {
      tell_left_behind(place->name, key, "unlink: " + errno_text(errno));
    }
  });
}

Result<StorePlace> FilesystemStore::place_of(const std::string& name, const config::FilesystemStore& config) {
  StorePlace place{.name = name,
                   .path = config.path,
                   .mode = config.mode,
                   .group = {},
                   .fsync = config.fsync,
                   .marker_required = config.marker_required,
                   .unnamed_files = true,
                   .makes_marker = config.makes_marker,
                   .recorded_service = config.recorded_service,
                   .timeout_ms = config.timeout_ms,
                   .distrusts_root_disk = config.distrusts_root_disk};
  if (config.retention_ms) place.retention_s = *config.retention_ms / 1000;
  if (!config.group.empty()) {
    const auto group = group_id(config.group);
    if (!group) return Error{fmt::format("store '{}': group: {}", name, group.error())};
    place.group = group.value();
  }
  return place;
}

void FilesystemStore::prepare(bool is_new) {
  const auto prepared = std::make_shared<std::promise<void>>();
  const auto prepare_now = [core = core_, is_new, prepared] {
    const MountWatch::Call call(core->watch.get());
    const std::lock_guard lock(core->watch->preparing);
    prepare_directory(*core, is_new);
    prepared->set_value();
  };
  const std::shared_future<void> done = prepared->get_future();
  if (core_->watch->await(prepare_now, slow_start_ms)) return;
  const std::string key = "stores." + name();
  const LogFields fields{{"store", name()}, {"key", key}, {"path", core_->place.path}};
  log_warn("waits for a store that does not answer: is its mount dead?", fields);
  if (core_->watch->await([done] { done.wait(); }, MountWatch::silent_after_ms()))
    log_info("the store has answered", fields);
}

void FilesystemStore::begin_upkeep(const RenewPayloads& renew) {
  if (retention_ms_ && retention_ == nullptr)
    retention_ =
        std::make_unique<Retention>(core_->place, std::chrono::seconds(*retention_ms_ / 1000), renew);
  if (std::exchange(has_upkeep_begun_, true)) return;
  core_->alarm.start(meter());
  // In the background: a large directory must not delay the start.
  core_->pool.run(nullptr, Work::upkeep, [core = core_] {
    const auto directory = StoreDirectory::open(core->place);
    const MountWatch::Listing listing(core->place.path);
    const size_t removed = directory ? sweep_unfinished(directory.value()) : 0;
    if (removed != 0)
      log_info("unfinished objects older than 24 h removed",
               {{"store", core->place.name}, {"removed", removed}});
  });
}

void FilesystemStore::end_upkeep() {
  if (retention_ != nullptr) retention_->end();
}

FilesystemStore::FilesystemStore(StorePlace place, proto::KeyRule keys, std::optional<uint64_t> retention_ms)
    : StoreBackend(place.name, keys),
      core_(std::make_shared<FilesystemCore>(std::move(place), shares, verifying_shares())),
      retention_ms_(retention_ms) {}

FilesystemStore::~FilesystemStore() {
  FilesystemStore::close();
}

void FilesystemStore::close() {
  retention_.reset();
  core_->reading_cached.stop();
  core_->verifying.stop();
  core_->failures.stop();
  core_->outage.stop();  // its retries need the pool
  core_->pool.stop();
  core_->alarm.stop();
}

std::shared_ptr<BackendUpload> FilesystemStore::make_upload(std::unique_ptr<PayloadEncoder> encoder,
                                                            std::shared_ptr<Executor> executor) {
  auto upload = std::make_shared<FilesystemUpload>(core_, std::move(encoder), executor);
  if (core_->place.timeout_ms == 0) return upload;
  return std::make_shared<TimedUpload>(core_, std::move(upload), std::move(executor));
}

// A publish may wait for this, so the timeout applies.
void FilesystemStore::stat_redeemable(const std::string& key, std::function<void(ObjectLook)> done) {
  const auto is_answered = std::make_shared<std::atomic<bool>>(false);
  const auto answer = [is_answered, done = std::move(done)](ObjectLook look) {
    if (!is_answered->exchange(true)) done(std::move(look));
  };
  const auto timeout = core_->alarm.on_timeout([this, answer] {
    if (watch()->silent_ms() >= core_->place.timeout_ms)
      answer({ObjectLook::Kind::unavailable, watch()->reason()});
  });
  core_->pool.run(
      nullptr, Work::fetch, [core = core_, key, answer, timeout] { answer(stat_file(*core, key)); },
      [is_answered] { return !*is_answered; });
}

void FilesystemStore::fetch_verified(FetchRequest request) {
  fetch_object(core_, std::move(request));
}

void FilesystemStore::note_failed(const FailedStay& stay) {
  if (proto::is_issued_key(stay.key) && proto::is_own_name(proto::object_name(stay.key)))
    core_->failures.note(stay);
}

void FilesystemStore::remove(const std::string& key) {
  remove_object(core_, key);
}

}  // namespace bellhop

#include "daemon/claims/filesystem/commit_objects.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "daemon/os/errno_text.h"
#include "daemon/os/fsync_all.h"

namespace bellhop {

namespace {

// The directory of the path now must be the one that the file is in: what is linked into a mount that has
// gone is lost.
Result<void> check_place(const StorePlace& place, const Result<StoreDirectory>& now,
                         const Result<void>& marker, const UnfinishedObject& object) {
  if (!now) return Error{now.error()};
  if (now.value().is_same_as(object.directory())) return marker;
  return Error{fmt::format("store '{}' is unavailable: {} was mounted over, unmounted or replaced",
                           place.name, place.path)};
}

// Turns the outcome of each object that is not durable into an error.
void flush_objects(const StorePlace& place, const StoreDirectory& directory,
                   const std::vector<UnfinishedObject>& objects, std::vector<Result<void>>& outcomes) {
  std::vector<int> fds;
  bool with_directory = false;
  for (size_t i = 0; i < objects.size(); ++i) {
    if (!outcomes[i]) continue;
    if (objects[i].needs_flush_in_place()) fds.push_back(objects[i].fd());
    with_directory = with_directory || objects[i].directory().can.sync_directory;
  }
  if (with_directory) fds.push_back(directory.fd());

  std::vector<int> errors;
  if (objects.size() > 1) {
    errors = fsync_all(fds);
  } else {
    for (const int fd : fds) errors.push_back(fsync(fd) == 0 ? 0 : errno);
  }

  auto next_error = errors.begin();
  for (size_t i = 0; i < objects.size(); ++i) {
    if (!outcomes[i]) continue;
    if (const int error = objects[i].needs_flush_in_place() ? *next_error++ : 0; error != 0) {
      outcomes[i] = objects[i].failed("fsync", error);
    } else if (with_directory && errors.back() != 0) {
      outcomes[i] = Error{fmt::format("store '{}': {}: fsync of the directory: {}", place.name, place.path,
                                      errno_text(errors.back()))};
    }
  }
}

}  // namespace

std::vector<Result<void>> commit_objects(const StorePlace& place, std::vector<UnfinishedObject>&& sealed) {
  std::vector<UnfinishedObject> objects = std::move(sealed);
  const bool is_network = objects.size() == 1 && objects.front().directory().can.is_network;
  const auto now = StoreDirectory::open(place, is_network ? O_PATH : O_RDONLY);
  const Result<void> marker = now ? now.value().check_marker(place) : Result<void>{};
  std::vector<Result<void>> outcomes;
  for (UnfinishedObject& object : objects) {
    const Result<void> checked = check_place(place, now, marker, object);
    if (!checked) object.directory().has_failed = true;
    outcomes.push_back(checked ? object.put_in_place() : checked);
  }
  if (now && place.fsync) flush_objects(place, now.value(), objects, outcomes);
  for (size_t i = 0; i < objects.size(); ++i) {
    if (outcomes[i]) objects[i].keep();
  }
  return outcomes;
}

}  // namespace bellhop

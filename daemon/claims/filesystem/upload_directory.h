// The opening of a store's directory that new files are made in. Uploads that begin within some milliseconds
// (on a network mount, seconds) share one, which saves each its own look at the path and the marker. The
// commit looks again in any case (commit_objects.h). Nothing stays open between uploads, so the mount is not
// busy then.
#pragma once

#include <atomic>
#include <chrono>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "daemon/claims/filesystem/directory_abilities.h"
#include "daemon/claims/filesystem/store_directory.h"

namespace bellhop {

struct UploadDirectory : StoreDirectory {
  UploadDirectory(StoreDirectory opened, Abilities abilities, const StorePlace& place)
      : StoreDirectory(std::move(opened)), can(abilities), owner(owner_of_new_files(place)) {}

  const Abilities can;
  const std::optional<FileOwner> owner;  // for AsOwner
  const std::chrono::steady_clock::time_point opened_at = std::chrono::steady_clock::now();
  // What the first file showed: whether the umask or a default ACL takes from the configured mode.
  std::atomic<bool> keeps_mode{false}, changes_mode{false};
  std::atomic<bool> has_failed{false};  // the next upload opens the directory anew
};
class UploadDirectories {
 public:
  // Both outlive it.
  UploadDirectories(const StorePlace& place, DirectoryAbilities& abilities)
      : place_(place), abilities_(abilities) {}

  // Any thread that may block. Error: the store is unavailable.
  Result<std::shared_ptr<UploadDirectory>> open(const std::string& fresh_key);

 private:
  const StorePlace& place_;
  DirectoryAbilities& abilities_;
  std::mutex mutex_;
  std::weak_ptr<UploadDirectory> last_;
};

}  // namespace bellhop

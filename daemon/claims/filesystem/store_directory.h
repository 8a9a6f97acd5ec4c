// The directory of a filesystem store (docs/stores.md, "Filesystem store"): one flat directory, file
// name = key, contents = payload. A marker file tells the store from a bare mount point. Blocking calls, for
// a store's own threads and for the start.
#pragma once

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/types.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "daemon/os/file_descriptor.h"
#include "daemon/os/file_owner.h"
#include "proto/result.h"

namespace bellhop {

// Where a store is and how it writes. Immutable.
struct StorePlace {
  std::string name;  // the store's configured name
  std::string path;
  mode_t mode = 0640;
  std::optional<gid_t> group;  // unset: the process's own
  bool fsync = true;
  bool marker_required = true;
  bool unnamed_files = true;  // false: never O_TMPFILE, as on filesystems that have none
  bool makes_marker = true;
  std::optional<uint64_t> retention_s = {};
  std::string recorded_service = {};  // empty: it leaves no record of its retention
  uint32_t timeout_ms = 0;            // 0: none
  bool distrusts_root_disk = false;   // it makes no marker in what may be a bare mount point
};

// Blocks. Whether a start would write the marker, if that is missing.
bool gets_marker(const StorePlace& place);

// One opening of the directory. None is kept, so that bellhop notices when a mount went or came back.
class StoreDirectory {
 public:
  // Error: the store is unavailable, and why. With O_PATH it cannot be flushed, and NFS saves a request.
  static Result<StoreDirectory> open(const StorePlace& place, int access = O_RDONLY);
  static Result<StoreDirectory> open_marked(const StorePlace& place);  // and check_marker()

  int fd() const { return fd_.get(); }
  // Device and inode; both are 0 when the filesystem does not say.
  const std::pair<dev_t, ino_t>& identity() const { return identity_; }
  bool is_same_as(const StoreDirectory& other) const;
  bool has_marker() const;
  // Error: the place requires the marker and it is not there. Then the mount is gone, and nothing may be
  // written.
  Result<void> check_marker(const StorePlace& place) const;
  // Only at bellhop's start. Writes the marker if it is not there yet, and syncs the directory if
  // `sync_directory`.
  Result<void> write_marker(const StorePlace& place, bool sync_directory) const;
  // For AsOwner, around the calls that create a file here. Nothing: the process keeps its user.
  std::optional<FileOwner> owner_of_new_files(const StorePlace& place) const;
  // The directory's entries, for readdir. Null with errno: it cannot be listed.
  std::unique_ptr<DIR, int (*)(DIR*)> list() const;

 private:
  explicit StoreDirectory(FileDescriptor fd);

  FileDescriptor fd_;
  std::pair<dev_t, ino_t> identity_;
};

inline constexpr char marker_name[] = ".bellhop-store";

// Gives a file without a name (O_TMPFILE) a name. Returns 0 or an errno. Does not replace a file that has the
// name already.
int link_unnamed(int fd, int directory_fd, const std::string& name);

// Removes unfinished objects older than 24 h, of whichever bellhop. Younger ones may be another sidecar's
// live uploads. Returns how many it removed.
size_t sweep_unfinished(const StoreDirectory& directory);

}  // namespace bellhop

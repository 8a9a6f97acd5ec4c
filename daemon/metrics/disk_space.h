// The room on the disk under a store, and a way to read it that a hanging mount cannot hold up.
//
// If the mount does not answer within 250 ms, the previous reading is shown. A disk without free inodes has 0
// free bytes.
#pragma once

#include <cstdint>
#include <functional>
#include <future>
#include <map>
#include <optional>
#include <string>

namespace bellhop {

// As df counts: without the blocks that are reserved for root.
struct DiskSpace {
  static constexpr uint64_t warning_percent = 90;

  uint64_t size_bytes = 0, free_bytes = 0;  // the size is never 0
  uint64_t inodes = 0, free_inodes = 0;     // both 0: the filesystem has no such limit
  bool is_read_only = false;  // the mount or the permissions let this process create no file there

  // Of the bytes or the inodes, whichever is higher.
  uint64_t used_percent() const;
  // "2.0 MiB", or "40 inodes" if these are scarcer.
  std::string room_text() const;
  // The bytes that still fit, in files of this size.
  uint64_t room_for(uint64_t file_bytes) const;
};

// Blocks. Nothing: there is no disk, it is not mounted, or it does not tell.
using ReadDiskSpace = std::function<std::optional<DiskSpace>()>;

// One thread (the admin server's).
class DiskWatch {
 public:
  // Calls `read` on a thread of its own, one at a time for each store, and waits a moment for the answer.
  // Without one it returns the store's last.
  std::optional<DiskSpace> space_of(const std::string& store, ReadDiskSpace read);

 private:
  struct Reading {
    std::future<std::optional<DiskSpace>> next;
    std::optional<DiskSpace> last;
  };
  std::map<std::string, Reading> readings_;
};

}  // namespace bellhop

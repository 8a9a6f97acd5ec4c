// DirectoryId: the random id in the first line of a store's marker (docs/wire-format.md, "Store directory").
// Any thread. All but get() may block.
#pragma once

#include <chrono>
#include <mutex>
#include <string>
#include "daemon/claims/filesystem/store_directory.h"

namespace bellhop {

class DirectoryId {
 public:
  explicit DirectoryId(const StorePlace& place) : place_(place) {}

  // As it was last read. Empty: the marker is missing, empty or damaged.
  std::string get() const;
  void read(const StoreDirectory& directory);
  // Cheap, unless another directory has been mounted or the last read is some time ago.
  void read_if_due(const StoreDirectory& directory);
  // Gives an empty marker an id, if this user may write to it.
  void write_if_missing(const StoreDirectory& directory);

 private:
  const StorePlace& place_;
  mutable std::mutex mutex_;
  std::string id_;
  std::pair<dev_t, ino_t> directory_;
  std::chrono::steady_clock::time_point due_;
};

}  // namespace bellhop

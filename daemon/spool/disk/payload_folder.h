// PayloadFolder: the folder of the local payloads, inside the spool's. A filesystem store writes and reads
// its files (uploads/local_store.h), and the spool removes them. Any thread; the calls wait for the disk.
#pragma once

#include <functional>
#include <string>

#include "proto/result.h"

namespace bellhop {

class PayloadFolder {
 public:
  explicit PayloadFolder(const std::string& spool_path) : path_(spool_path + "/local-payloads") {}

  const std::string& path() const { return path_; }
  // Makes it if it is missing. A failure to flush its name is only logged, since the folder can be used.
  Result<void> make() const;
  // A failure is logged, and the next start removes the file.
  void remove(const std::string& key) const;
  // Removes all files but those whose keys are named. Gives how many.
  size_t remove_all_but(const std::function<bool(const std::string& key)>& is_named) const;

 private:
  std::string path_;
};

}  // namespace bellhop

// What a filesystem store shares with its uploads and objects: the place, the threads, the keys. They may
// outlive the store.
#pragma once

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>

#include "daemon/base/buffer_pool.h"
#include "daemon/base/quota.h"
#include "daemon/base/thread_pool.h"
#include "daemon/claims/filesystem/commit_groups.h"
#include "daemon/claims/filesystem/directory_abilities.h"
#include "daemon/claims/filesystem/store_directory.h"
#include "daemon/claims/filesystem/upload_directory.h"
#include "daemon/claims/key_source.h"
#include "daemon/claims/keys_under_way.h"
#include "daemon/log/log_line.h"
#include "daemon/metrics/waits.h"

namespace bellhop {

struct FilesystemCore {
  FilesystemCore(StorePlace store_place, ThreadShares threads, ThreadShares verifying_threads)
      : place(std::move(store_place)),
        wait("store '" + place.name + "'"),
        pool(threads, std::chrono::seconds(10), [this] { buffers.drop_spares(); }),
        verifying(verifying_threads),
        verifying_cached(fewer(verifying_threads)) {}

  // Any thread. The place can be used: told if it was missing at the start.
  void is_there() {
    if (wait.over()) log_info("store is available again", {{"store", place.name}});
  }

  const StorePlace place;
  Wait wait;  // it was missing at the start
  DirectoryAbilities abilities;
  KeySource keys;
  KeysUnderWay keys_under_way;
  UploadDirectories directories{place, abilities};
  CommitGroups commits{place};
  BufferPool buffers{size_t{16} << 20};  // what fetches read into
  Quota gathering{uint64_t{8} << 20};    // unfinished blocks of uploads, beside the sessions' budget
  ThreadPool pool;
  ThreadPool verifying;  // large objects: work for the processors, and in nobody's way
  // Cached objects of up to 64 MiB. One processor stays free to hand over what is verified.
  ThreadPool verifying_cached;

 private:
  static ThreadShares fewer(ThreadShares shares) {
    shares.threads_max = shares.one_kind_max = shares.one_line_max =
        std::clamp<size_t>(shares.threads_max - 1, 1, 4);
    return shares;
  }
};

// Any thread. Removes an object later, on one of the store's threads. A failure is logged, and retention
// takes the orphan.
void remove_object(const std::shared_ptr<FilesystemCore>& core, const std::string& key);

}  // namespace bellhop

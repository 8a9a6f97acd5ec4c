#include "daemon/spool/disk/sqlite_library.h"

#include <unistd.h>

#include <chrono>
#include <mutex>
#include <thread>

namespace bellhop {

namespace {

// SQLite reports a failed read as damage, and damage sets a whole file aside. So a read gets 5 seconds.
ssize_t read_with_retries(int fd, void* bytes, size_t count, off64_t offset) {
  for (int pause_ms = 10;; pause_ms *= 2) {
    const ssize_t got = ::pread64(fd, bytes, count, offset);
    if (got >= 0 || pause_ms > 2560) return got;
    std::this_thread::sleep_for(std::chrono::milliseconds(pause_ms));
  }
}

void retry_reads(sqlite3_vfs& system) {
  for (const char* call : {"pread", "pread64"})  // the library's build chooses one
    system.xSetSystemCall(&system, call, reinterpret_cast<sqlite3_syscall_ptr>(read_with_retries));
}

}  // namespace

Result<const SqliteLibrary*> SqliteLibrary::load() {
  static const SqliteLibrary sqlite;
  if (!sqlite.error().empty()) return Error{"a spool needs libsqlite3: " + sqlite.error()};
  static std::once_flag once;
  std::call_once(once, [] {
    if (sqlite3_vfs* const system = sqlite.vfs_find(nullptr)) retry_reads(*system);
  });
  return &sqlite;
}

}  // namespace bellhop

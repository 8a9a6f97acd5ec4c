#include "daemon/spool/sqlite_library.h"

#include <dlfcn.h>
#include <unistd.h>

#include <chrono>
#include <string>
#include <thread>

namespace bellhop {

namespace {

struct Loaded {
  SqliteLibrary library{};
  std::string error;
};

template <typename Function>
void find(void* handle, const char* name, Function& out, std::string& error) {
  out = reinterpret_cast<Function>(dlsym(handle, name));
  if (out == nullptr && error.empty()) error = std::string("it has no function ") + name;
}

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

Loaded load_once() {
  Loaded out;
  void* const handle = dlopen(SqliteLibrary::file, RTLD_NOW | RTLD_LOCAL);
  if (handle == nullptr) {
    out.error = dlerror();
    return out;
  }
  SqliteLibrary& sqlite = out.library;
  find(handle, "sqlite3_open_v2", sqlite.open_v2, out.error);
  find(handle, "sqlite3_close", sqlite.close, out.error);
  find(handle, "sqlite3_db_config", sqlite.db_config, out.error);
  find(handle, "sqlite3_extended_result_codes", sqlite.extended_result_codes, out.error);
  find(handle, "sqlite3_errstr", sqlite.errstr, out.error);
  find(handle, "sqlite3_errmsg", sqlite.errmsg, out.error);
  find(handle, "sqlite3_system_errno", sqlite.system_errno, out.error);
  find(handle, "sqlite3_get_autocommit", sqlite.get_autocommit, out.error);
  find(handle, "sqlite3_wal_hook", sqlite.wal_hook, out.error);
  find(handle, "sqlite3_wal_checkpoint_v2", sqlite.wal_checkpoint_v2, out.error);
  find(handle, "sqlite3_prepare_v3", sqlite.prepare_v3, out.error);
  find(handle, "sqlite3_step", sqlite.step, out.error);
  find(handle, "sqlite3_reset", sqlite.reset, out.error);
  find(handle, "sqlite3_finalize", sqlite.finalize, out.error);
  find(handle, "sqlite3_bind_int64", sqlite.bind_int64, out.error);
  find(handle, "sqlite3_bind_text", sqlite.bind_text, out.error);
  find(handle, "sqlite3_bind_blob", sqlite.bind_blob, out.error);
  find(handle, "sqlite3_column_int64", sqlite.column_int64, out.error);
  find(handle, "sqlite3_column_blob", sqlite.column_blob, out.error);
  find(handle, "sqlite3_column_bytes", sqlite.column_bytes, out.error);
  decltype(&sqlite3_vfs_find) vfs_find = nullptr;
  find(handle, "sqlite3_vfs_find", vfs_find, out.error);
  if (sqlite3_vfs* const system = vfs_find == nullptr ? nullptr : vfs_find(nullptr)) retry_reads(*system);
  return out;
}

}  // namespace

Result<const SqliteLibrary*> SqliteLibrary::load() {
  static const Loaded loaded = load_once();
  if (!loaded.error.empty()) return Error{"a spool needs libsqlite3: " + loaded.error};
  return &loaded.library;
}

}  // namespace bellhop

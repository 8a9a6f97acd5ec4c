// SQLite, loaded when a spool is configured and not linked: a bellhop without one does without its memory.
#pragma once

#include <sqlite3.h>

#include "daemon/os/shared_library.h"
#include "proto/result.h"

namespace bellhop {

// The functions in use, under their names without `sqlite3_`.
struct SqliteLibrary : SharedLibrary {
  static constexpr const char* file = "libsqlite3.so.0";
  SqliteLibrary() : SharedLibrary(file) {}

  BELLHOP_LIBRARY_FUNCTION(sqlite3_, open_v2);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, close);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, db_config);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, extended_result_codes);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, errstr);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, errmsg);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, system_errno);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, get_autocommit);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, wal_hook);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, wal_checkpoint_v2);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, prepare_v3);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, step);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, reset);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, finalize);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, bind_int64);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, bind_text);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, bind_blob);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, column_int64);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, column_blob);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, column_bytes);
  BELLHOP_LIBRARY_FUNCTION(sqlite3_, vfs_find);

  // Any thread; loads at the first call. It stays for the process's life.
  static Result<const SqliteLibrary*> load();
};

}  // namespace bellhop

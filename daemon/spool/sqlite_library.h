// SQLite, loaded when a spool is configured and not linked: a bellhop without one does without its memory.
#pragma once

#include <sqlite3.h>

#include "proto/result.h"

namespace bellhop {

// The functions in use, under their names without `sqlite3_`.
struct SqliteLibrary {
  static constexpr const char* file = "libsqlite3.so.0";

  decltype(&sqlite3_open_v2) open_v2;
  decltype(&sqlite3_close) close;
  decltype(&sqlite3_db_config) db_config;
  decltype(&sqlite3_extended_result_codes) extended_result_codes;
  decltype(&sqlite3_errstr) errstr;
  decltype(&sqlite3_errmsg) errmsg;
  decltype(&sqlite3_system_errno) system_errno;
  decltype(&sqlite3_get_autocommit) get_autocommit;
  decltype(&sqlite3_wal_hook) wal_hook;
  decltype(&sqlite3_wal_checkpoint_v2) wal_checkpoint_v2;
  decltype(&sqlite3_prepare_v3) prepare_v3;
  decltype(&sqlite3_step) step;
  decltype(&sqlite3_reset) reset;
  decltype(&sqlite3_finalize) finalize;
  decltype(&sqlite3_bind_int64) bind_int64;
  decltype(&sqlite3_bind_text) bind_text;
  decltype(&sqlite3_bind_blob) bind_blob;
  decltype(&sqlite3_column_int64) column_int64;
  decltype(&sqlite3_column_blob) column_blob;
  decltype(&sqlite3_column_bytes) column_bytes;

  // Any thread; loads at the first call. It stays for the process's life.
  static Result<const SqliteLibrary*> load();
};

}  // namespace bellhop

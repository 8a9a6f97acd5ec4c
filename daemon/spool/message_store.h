// MessageStore: keeps messages by their numbers and gives them back. What becomes of them is the
// TransactionLog's. Works within the database's transaction; errors are told at its end.
#pragma once

#include <cstdint>
#include <optional>

#include "daemon/spool/database.h"
#include "daemon/spool/spool.h"

namespace bellhop {

class MessageStore {
 public:
  static constexpr const char* schema =
      "CREATE TABLE message (id INTEGER PRIMARY KEY, exchange TEXT NOT NULL, routing_key TEXT NOT NULL,"
      " mandatory INTEGER NOT NULL, header BLOB NOT NULL, body BLOB NOT NULL);";

  // The database has the schema and outlives the store.
  explicit MessageStore(Database& database);

  // What a message counts as, of spool.max_bytes.
  static uint64_t bytes_of(const SpooledPublish& publish);

  void put(uint64_t id, const SpooledPublish& publish);
  // Nothing: there is none of that number.
  std::optional<SpooledPublish> get(uint64_t id);
  // The same without reading the body; its size instead.
  std::optional<SpooledPublish> get_without_body(uint64_t id, uint64_t& body_bytes);
  void renumber(uint64_t id, uint64_t new_id);
  void remove(uint64_t id);

 private:
  Query put_, get_, get_without_body_, renumber_, remove_;
};

}  // namespace bellhop

// One database of the spool: messages, what became of them, facts, and where the spool's numbers and time
// stand. Only the spool's thread works with it.
//
// The table `message` has the messages. The table `log` says which of them wait, in which order, and which
// are set aside. Its rows are small, so a million of them are counted in a moment.
//
// The first message of an upload queue gives the file version 2, and the table `payload`, which names the
// local payloads.
//
// The table `checksum` comes with the first message that is written. Triggers delete and renumber a checksum
// with its message, so it never meets another message. A message without a checksum is good.
//
// A removed message is gone at once, whatever the disk does; a later transaction deletes it. After a failed
// flush bellhop writes no more to the file, because nobody knows what the disk has of it. It still reads and
// forwards what is in it.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/spool/disk/database.h"
#include "daemon/spool/disk/id_set.h"
#include "daemon/spool/disk/spool_clock.h"
#include "daemon/spool/spool.h"

namespace bellhop {

// Spools store this text, and their damaged messages are counted by it.
inline constexpr const char* damaged_reason = "it is damaged: it does not match its checksum";

struct LogEntry {
  uint64_t id = 0;    // grows in the order of acceptance
  std::string vhost;  // or any LaneName, here and wherever the files take a virtual host
  uint64_t bytes = 0;
  uint64_t accepted_ms = 0;  // Unix time
  uint64_t spooled_ms = 0;   // the spool's own time (spool_clock.h)
  bool is_set_aside = false;
  std::string reason;  // why it was set aside

  bool is_set_aside_as_damaged() const { return reason == damaged_reason; }
};

// What a virtual host has of one kind.
struct LogCount {
  std::string vhost;
  bool is_set_aside = false;
  uint64_t messages = 0, bytes = 0;
  uint64_t damaged = 0;  // of the messages: they are set aside for that reason
};

// A message as the disk has it now.
struct StoredMessage {
  SpooledPublish publish;
  uint64_t checksum = 0;  // a copy keeps it, so that the copy of a damaged message is damaged too
  bool is_damaged = false;
};

// What a message counts as, of spool.max_bytes.
uint64_t spooled_bytes(const SpooledPublish& publish);
// The part of that which is in the database.
uint64_t row_bytes(const SpooledPublish& publish);

class SpoolFile {
 public:
  struct State {
    uint64_t next_id = 1;
    SpoolClock::Note clock;
    std::string host;  // which wrote it last
  };

  // Opens or makes it. `trouble` says what an error means for the file.
  static Result<std::unique_ptr<SpoolFile>> open(const std::string& path, Database::Trouble& trouble);

  const std::string& path() const { return path_; }
  bool is_damaged() const { return is_damaged_; }  // found by commit(), tidy_up() or end_reading()
  bool takes_more() const { return is_writable_ && is_newest_; }

  void begin();
  // After a failed write or flush the file is written no more.
  Result<void> commit();
  // Between transactions: moves what was committed to its place, when it has become much. Once no message
  // waits, it erases what is left of the deleted ones.
  Result<void> tidy_up(bool may_erase = true);
  bool has_remains() const { return has_remains_; }
  // The next tidy_up() may find something to erase.
  bool may_need_erasing() const { return has_remains_ && may_be_empty_ && takes_more(); }
  // What went wrong with reads outside of a transaction.
  Result<void> end_reading();

  // From now on another file takes what comes.
  void take_no_more() { is_newest_ = false; }
  // Nothing is left in it. Reads the whole log, once. Precondition: take_no_more().
  bool is_used_up();
  // Outside of a transaction. The entry was read from here.
  void remove(const LogEntry& entry);
  bool has_removed() const { return !to_delete_.empty(); }
  // Room within the file that new messages can use.
  uint64_t free_bytes();
  bool can_shrink();

  // --- within a transaction ---
  void put(const LogEntry& entry, const SpooledPublish& publish, uint64_t checksum);
  // The same message with another entry. Precondition: takes_more().
  void change(const LogEntry& entry, const LogEntry& changed);
  // Deletes it at once. Precondition: takes_more().
  void erase(const LogEntry& entry);
  // One bounded step: deletes removed messages, and gives free room back to the file system.
  void clean();
  void note_state(const State& state);
  // An empty value forgets it.
  void note_fact(const std::string& name, const Buffer& value);

  // --- at any time ---
  bool has_error() const { return database_->has_error(); }
  bool has(const LogEntry& entry);
  // At most `count` of one virtual host's and kind, by id, from the first one above `after_id`.
  std::vector<LogEntry> read(const std::string& vhost, bool is_set_aside, uint64_t after_id, size_t count);
  // Verifies it. Nothing: it is not here, or the read has failed.
  std::optional<StoredMessage> message(uint64_t id);
  std::optional<SpooledPublish> message_without_body(uint64_t id, uint64_t& body_bytes);
  std::optional<LocalPayload> local_payload(uint64_t id);
  // Also of the messages that are removed, but not yet deleted.
  void for_each_local_key(const std::function<void(const std::string&)>& visit);
  std::vector<LogCount> count();
  State state();
  std::vector<std::pair<std::string, Buffer>> facts();

 private:
  struct ChecksumQueries {
    explicit ChecksumQueries(Database& database);
    Query put, get_message;
  };

  Result<void> note_trouble(Result<void> outcome);
  bool is_worth_erasing();
  // The messages from `first` to `last_id`, which all have the virtual host and kind of `first`.
  void delete_rows(const LogEntry& first, uint64_t last_id);
  uint64_t count_damaged(const std::string& vhost);
  void enqueue(const LogEntry& entry);
  bool is_log_empty() { return database_->ask("SELECT 1 FROM log LIMIT 1") == 0; }
  SpoolFile(std::string path, std::unique_ptr<Database> database);

  const std::string path_;
  const std::unique_ptr<Database> database_;
  Query put_, get_, get_without_body_, renumber_, delete_, enqueue_, dequeue_, read_;
  Query note_state_, note_fact_, forget_fact_;
  std::optional<ChecksumQueries> checksums_;  // if the file has that table
  bool has_made_checksums_ = false;           // in this transaction
  bool is_writable_ = true, is_newest_ = true, is_damaged_ = false;
  bool has_uploads_ = false;        // it has version 2
  bool has_remains_ = false;        // bytes of deleted messages may be in the files
  bool may_be_empty_ = false;       // a message has stopped waiting since is_worth_erasing()
  std::optional<uint64_t> left_;    // messages, once it takes no more
  IdSet gone_;                      // removed, and perhaps still in the database
  uint64_t undeleted_ = 0;          // so many of them are
  std::deque<LogEntry> to_delete_;  // those, while the file is written
  size_t deleting_ = 0;             // so many at its front, in this transaction
};

}  // namespace bellhop

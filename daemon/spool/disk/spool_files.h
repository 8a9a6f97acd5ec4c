// All databases of the spool. The newest takes what comes. After a failed flush bellhop begins a new one, and
// only empties the older ones.
//
//     messages-1.db.damaged   cannot be read: it stays for a person
//     messages-2.db           a flush failed: read until it is empty, then removed
//     messages-3.db           takes what comes
//
// Only the spool's thread works with them.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/spool/disk/spool_file.h"
#include "proto/result.h"

namespace bellhop {

class SpoolFiles {
 public:
  // Opens what the folder has, or makes the first one. What is damaged is set aside.
  static Result<std::unique_ptr<SpoolFiles>> open(const std::string& folder);

  // `note` writes the spool's state at the end of a transaction; `is_first` until one has succeeded in
  // that file. `count` runs between transactions after a damaged file was set aside.
  void tell(std::function<void(SpoolFile&, bool is_first)> note, std::function<void()> count) {
    note_ = std::move(note);
    count_ = std::move(count);
  }

  void begin();
  // Error: nothing that was put or changed counts.
  Result<void> commit();

  // --- between transactions; see SpoolFile ---
  Result<void> tidy_up();
  // From now on tidy_up() erases at most once in this time.
  void set_erasing_pause(std::chrono::seconds pause) { erasing_pause_ = pause; }
  // When tidy_up() can do the erasing that it has put off, if it has.
  std::optional<std::chrono::steady_clock::time_point> erasing_due_at() const;
  Result<void> end_reading();
  // The entry was read here.
  void remove(const LogEntry& entry);
  bool has_removed() const;
  bool can_shrink() { return has_writable() && files_.back()->can_shrink(); }
  // The free pages of the file that takes what comes.
  uint64_t reusable_bytes() { return has_writable() ? files_.back()->free_bytes() : 0; }
  // Looks into the folder.
  uint64_t count_damaged() const;
  bool take_news_of_damage() { return std::exchange(has_news_of_damage_, false); }

  // --- within a transaction ---
  // Error: the disk is too full for so many bytes more. A reserve stays free, because deleting needs room
  // too.
  Result<void> take_room(uint64_t bytes);
  void put(const LogEntry& entry, const SpooledPublish& publish);
  // A message of an older file moves to the newest, and `changed` must then have a new id.
  void change(const LogEntry& entry, const LogEntry& changed);
  // Puts `publish` with `changed`, which has a new id, in place of the entry's message. The caller has
  // verified that message, because `publish` gets a new checksum.
  void replace(const LogEntry& entry, const LogEntry& changed, const SpooledPublish& publish);
  void clean();

  // --- at any time ---
  const std::vector<std::unique_ptr<SpoolFile>>& all() const { return files_; }
  bool is_in_newest(const LogEntry& entry) { return file_of(entry).takes_more(); }
  std::optional<LogEntry> find(const std::string& vhost, bool is_set_aside, uint64_t id);
  // At most `count` of one virtual host's and kind, by id, from the first one above `after_id`.
  std::vector<LogEntry> read(const std::string& vhost, bool is_set_aside, uint64_t after_id, size_t count);
  std::optional<StoredMessage> message(uint64_t id);
  std::optional<SpooledPublish> message_without_body(uint64_t id, uint64_t& body_bytes);
  std::optional<LocalPayload> local_payload(uint64_t id);
  std::vector<LogCount> count();

  // A read of an older file has failed since begin(), which commit() does not tell.
  bool has_failed_read() const;
  // Null: no file can be written now, which commit() tells.
  SpoolFile* newest() { return has_writable() ? files_.back().get() : nullptr; }

 private:
  explicit SpoolFiles(std::string folder) : folder_(std::move(folder)) {}

  bool has_writable() const { return !files_.empty() && files_.back()->takes_more(); }
  Result<void> open_next();
  SpoolFile& file_of(const LogEntry& entry);
  void set_aside_damaged(const std::string& path, const std::string& reason);
  void remove_used_up();
  void measure_room();
  // Sets those aside that turn out to be damaged. Gives the error of the newest file that has one.
  Result<void> for_each_file(const std::function<Result<void>(SpoolFile&)>& work);

  const std::string folder_;
  std::vector<std::unique_ptr<SpoolFile>> files_;  // oldest first
  std::map<uint64_t, LogEntry> copied_;            // by id: from older files, in this transaction
  std::function<void(SpoolFile&, bool)> note_;
  std::function<void()> count_;
  bool is_count_due_ = false, is_first_ = true, has_news_of_damage_ = false;
  uint64_t room_bytes_ = 0, reserve_bytes_ = 0;  // of the disk, for this transaction
  std::chrono::steady_clock::time_point note_at_, erased_at_;
  std::chrono::seconds erasing_pause_{0};
  uint64_t next_number_ = 1;
  Result<void> no_file_;  // why there is none to write
};

}  // namespace bellhop

#include "daemon/spool/disk/spool_file.h"

#include <algorithm>

#include "daemon/spool/disk/lane_name.h"
#include "daemon/spool/disk/message_checksum.h"
#include "proto/claim_frame.h"

namespace bellhop {

namespace {

constexpr size_t deletes_max = 4096;  // of one transaction
constexpr int64_t free_pages_kept = 256, moved_pages_max = 1024;
constexpr int64_t version_with_uploads = 2;     // of the schema, which begins with version 1
constexpr int64_t application_id = 0x62656c6c;  // "bell"
constexpr const char* schema =
    "CREATE TABLE message (id INTEGER PRIMARY KEY, exchange TEXT NOT NULL, routing_key TEXT NOT NULL,"
    " mandatory INTEGER NOT NULL, header BLOB NOT NULL, body BLOB NOT NULL);"
    "CREATE TABLE log (vhost TEXT NOT NULL, is_set_aside INTEGER NOT NULL, id INTEGER NOT NULL,"
    " bytes INTEGER NOT NULL, accepted_ms INTEGER NOT NULL, spooled_ms INTEGER NOT NULL,"
    " reason TEXT NOT NULL, PRIMARY KEY (vhost, is_set_aside, id)) WITHOUT ROWID;"
    "CREATE TABLE state (next_id INTEGER NOT NULL, spool_ms INTEGER NOT NULL, unix_ms INTEGER NOT NULL,"
    " boot_ms INTEGER NOT NULL, boot_id TEXT NOT NULL, host TEXT NOT NULL);"
    "INSERT INTO state VALUES (1, 0, 0, 0, '', '');"
    "CREATE TABLE fact (name TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;"
    "PRAGMA application_id = 1650814060; PRAGMA user_version = 1";
constexpr const char* schema_of_uploads =
    "CREATE TABLE IF NOT EXISTS payload (id INTEGER PRIMARY KEY, store TEXT NOT NULL, key TEXT NOT NULL,"
    " bytes INTEGER NOT NULL, xxh128 TEXT NOT NULL); PRAGMA user_version = 2";
constexpr const char* schema_of_checksums =
    "CREATE TABLE IF NOT EXISTS checksum (id INTEGER PRIMARY KEY, xxh3 INTEGER NOT NULL);"
    "CREATE TRIGGER IF NOT EXISTS delete_checksum AFTER DELETE ON message"
    " BEGIN DELETE FROM checksum WHERE id = old.id; END;"
    "CREATE TRIGGER IF NOT EXISTS renumber_checksum AFTER UPDATE OF id ON message"
    " BEGIN UPDATE OR REPLACE checksum SET id = new.id WHERE id = old.id; END";
static_assert(version_with_uploads == 2 && application_id == 1650814060);

bool is_in_side_lane(const LogEntry& entry) {
  return entry.vhost.starts_with(LaneName::mark);
}

bool follows(const LogEntry& entry, const LogEntry& before) {
  return entry.id == before.id + 1 && entry.is_set_aside == before.is_set_aside &&
         entry.vhost == before.vhost;
}

SpooledPublish publish_of(const Query& row) {
  SpooledPublish out{row.text(0), row.text(1), row.number(2) != 0, {}, {}};
  const Bytes header = row.bytes(3);
  out.header.assign(header.begin(), header.end());
  return out;
}

}  // namespace

uint64_t spooled_bytes(const SpooledPublish& publish) {
  return row_bytes(publish) + (publish.local ? publish.local->bytes : 0);
}

uint64_t row_bytes(const SpooledPublish& publish) {
  constexpr uint64_t fixed_bytes = 64;  // numbers, lengths and the log's entry, about
  return fixed_bytes + publish.exchange.size() + publish.routing_key.size() + publish.header.size() +
         publish.body.size();
}

Result<std::unique_ptr<SpoolFile>> SpoolFile::open(const std::string& path, Database::Trouble& trouble) {
  auto opened = Database::open(path, trouble);
  if (!opened) return Error{opened.error()};
  Database& database = *opened.value();
  database.begin();
  const int64_t found = database.ask("PRAGMA user_version");
  const int64_t tables = database.ask("SELECT count(*) FROM sqlite_schema");
  const int64_t whose = database.ask("PRAGMA application_id");
  const bool has_checksums = database.ask("SELECT 1 FROM sqlite_schema WHERE name = 'checksum'") != 0;
  if (tables == 0) database.run(schema);
  const auto done = database.commit();
  trouble = done ? Database::Trouble::other : database.trouble();
  if (!done) return Error{done.error()};
  if (tables != 0 && whose != application_id) return Error{path + ": is a database of another program"};
  if (found > version_with_uploads)
    return Error{path + ": is of a newer version of bellhop (its version " + std::to_string(found) +
                 ", this bellhop knows " + std::to_string(version_with_uploads) +
                 "); let that one empty it, or set another spool.path"};
  std::unique_ptr<SpoolFile> out(new SpoolFile(path, std::move(opened.value())));
  if (has_checksums) out->checksums_.emplace(*out->database_);
  if (auto prepared = out->database_->outcome(); !prepared) {
    trouble = out->database_->trouble();
    return Error{prepared.error()};
  }
  out->has_uploads_ = found == version_with_uploads;
  // The last process may have ended before it erased.
  out->has_remains_ = tables != 0;
  out->may_be_empty_ = out->has_remains_ && (out->is_log_empty() || out->free_bytes() != 0);
  trouble = Database::Trouble::none;
  return out;
}

SpoolFile::SpoolFile(std::string path, std::unique_ptr<Database> database)
    : path_(std::move(path)),
      database_(std::move(database)),
      put_(*database_, "INSERT INTO message VALUES (?, ?, ?, ?, ?, ?)"),
      get_(*database_, "SELECT exchange, routing_key, mandatory, header, body FROM message WHERE id = ?"),
      get_without_body_(
          *database_,
          "SELECT exchange, routing_key, mandatory, header, length(body) FROM message WHERE id = ?"),
      renumber_(*database_, "UPDATE message SET id = ? WHERE id = ?"),
      delete_(*database_, "DELETE FROM message WHERE id BETWEEN ? AND ?"),
      enqueue_(*database_, "INSERT INTO log VALUES (?, ?, ?, ?, ?, ?, ?)"),
      dequeue_(*database_, "DELETE FROM log WHERE vhost = ? AND is_set_aside = ? AND id BETWEEN ? AND ?"),
      read_(*database_,
            "SELECT id, bytes, accepted_ms, spooled_ms, reason FROM log"
            " WHERE vhost = ? AND is_set_aside = ? AND id > ? ORDER BY id LIMIT ?"),
      note_state_(*database_,
                  "UPDATE state SET next_id = ?, spool_ms = ?, unix_ms = ?, "
                  "boot_ms = ?, boot_id = ?, host = ?"),
      note_fact_(*database_, "INSERT OR REPLACE INTO fact VALUES (?, ?)"),
      forget_fact_(*database_, "DELETE FROM fact WHERE name = ?") {}

SpoolFile::ChecksumQueries::ChecksumQueries(Database& database)
    : put(database, "INSERT OR REPLACE INTO checksum VALUES (?, ?)"),
      get_message(database,
                  "SELECT exchange, routing_key, mandatory, header, body, xxh3 IS NOT NULL, xxh3"
                  " FROM message LEFT JOIN checksum USING (id) WHERE message.id = ?") {}

void SpoolFile::begin() {
  if (is_writable_) database_->begin();
}

Result<void> SpoolFile::commit() {
  if (!is_writable_) return end_reading();
  const size_t deleted = std::exchange(deleting_, 0);
  const bool has_made_checksums = std::exchange(has_made_checksums_, false);
  if (auto outcome = note_trouble(database_->commit()); !outcome) {
    if (has_made_checksums) checksums_.reset();
    // The transaction may have begun version 2. If that cannot be read, the next read fails too.
    if (has_uploads_ && database_->ask("PRAGMA user_version") == 1) has_uploads_ = false;
    return outcome;
  }
  to_delete_.erase(to_delete_.begin(), to_delete_.begin() + static_cast<std::ptrdiff_t>(deleted));
  undeleted_ -= deleted;
  if (deleted != 0) has_remains_ = may_be_empty_ = true;
  if (undeleted_ == 0) gone_.clear();
  return {};
}

Result<void> SpoolFile::end_reading() {
  return note_trouble(database_->outcome());
}

void SpoolFile::clean() {
  if (!is_writable_) return;
  for (const size_t end = std::min(to_delete_.size(), deletes_max); deleting_ < end;) {
    const LogEntry& first = to_delete_[deleting_++];
    while (deleting_ < end && follows(to_delete_[deleting_], to_delete_[deleting_ - 1])) ++deleting_;
    delete_rows(first, to_delete_[deleting_ - 1].id);
  }
  if (!can_shrink()) return;
  database_->run("PRAGMA incremental_vacuum(512)");
  database_->ask_to_tidy_up();  // which cuts the file
}

void SpoolFile::delete_rows(const LogEntry& first, uint64_t last_id) {
  dequeue_.with(first.vhost, first.is_set_aside, first.id, last_id).run();
  delete_.with(first.id, last_id).run();
  if (!is_in_side_lane(first)) return;
  Query(*database_, "DELETE FROM payload WHERE id BETWEEN ? AND ?").with(first.id, last_id).run();
}

void SpoolFile::erase(const LogEntry& entry) {
  delete_rows(entry, entry.id);
  has_remains_ = true;
}

// Shrinking moves the messages at the file's end, so it waits until few are left.
bool SpoolFile::can_shrink() {
  if (!takes_more()) return false;
  const int64_t free_pages = database_->ask("PRAGMA freelist_count");
  const int64_t pages = database_->ask("PRAGMA page_count");
  return free_pages > free_pages_kept && free_pages > pages / 20 * 19 &&
         pages - free_pages <= moved_pages_max;
}

uint64_t SpoolFile::free_bytes() {
  return static_cast<uint64_t>(database_->ask("PRAGMA freelist_count") * database_->ask("PRAGMA page_size"));
}

bool SpoolFile::is_used_up() {
  if (!left_) {
    const auto rows = static_cast<uint64_t>(database_->ask("SELECT count(*) FROM log"));
    if (!database_->has_error()) left_ = rows - undeleted_;
  }
  return left_ == 0;
}

Result<void> SpoolFile::tidy_up(bool may_erase) {
  Result<void> outcome = is_writable_ ? database_->tidy_up() : Result<void>();
  if (outcome && may_erase && is_worth_erasing()) {
    outcome = database_->erase_deleted();
    has_remains_ = !outcome;
  }
  return note_trouble(std::move(outcome));
}

// Erasing copies the set-aside messages, so with many of them it waits for a person. SQLite's secure_delete
// would need no such moment, but writes each message a second time, and needs that much room to delete.
bool SpoolFile::is_worth_erasing() {
  if (!has_remains_ || !takes_more() || has_removed() || !std::exchange(may_be_empty_, false)) return false;
  if (is_log_empty()) return true;
  return database_->ask("PRAGMA page_count") - database_->ask("PRAGMA freelist_count") <= moved_pages_max &&
         database_->ask("SELECT 1 FROM log WHERE is_set_aside = 0 LIMIT 1") == 0;
}

Result<void> SpoolFile::note_trouble(Result<void> outcome) {
  if (outcome) return outcome;
  is_damaged_ = database_->trouble() == Database::Trouble::damaged;
  if (is_damaged_ || database_->trouble() == Database::Trouble::failed) {
    is_writable_ = false;
    to_delete_ = {};
  }
  return outcome;
}

void SpoolFile::put(const LogEntry& entry, const SpooledPublish& publish, uint64_t checksum) {
  if (!checksums_) {
    database_->run(schema_of_checksums);
    checksums_.emplace(*database_);
    has_made_checksums_ = true;
  }
  checksums_->put.with(entry.id, checksum).run();
  put_.with(entry.id, publish.exchange, publish.routing_key, publish.mandatory, publish.header, publish.body)
      .run();
  enqueue(entry);
  if (!is_in_side_lane(entry)) return;
  if (!std::exchange(has_uploads_, true)) database_->run(schema_of_uploads);
  if (const auto& local = publish.local)
    Query(*database_, "INSERT INTO payload VALUES (?, ?, ?, ?, ?)")
        .with(entry.id, local->store, local->key, local->bytes, local->xxh128)
        .run();
}

void SpoolFile::enqueue(const LogEntry& entry) {
  enqueue_
      .with(entry.vhost, entry.is_set_aside, entry.id, entry.bytes, entry.accepted_ms, entry.spooled_ms,
            entry.reason)
      .run();
}

void SpoolFile::remove(const LogEntry& entry) {
  if (!gone_.insert(entry.id)) return;
  ++undeleted_;
  if (left_) --*left_;
  if (is_writable_) to_delete_.push_back(entry);
}

void SpoolFile::change(const LogEntry& entry, const LogEntry& changed) {
  dequeue_.with(entry.vhost, entry.is_set_aside, entry.id, entry.id).run();
  if (changed.id != entry.id) renumber_.with(changed.id, entry.id).run();
  if (is_in_side_lane(entry))
    Query(*database_, "UPDATE payload SET id = ? WHERE id = ?").with(changed.id, entry.id).run();
  enqueue(changed);
  may_be_empty_ = true;
}

bool SpoolFile::has(const LogEntry& entry) {
  const std::vector<LogEntry> found = read(entry.vhost, entry.is_set_aside, entry.id - 1, 1);
  return !found.empty() && found[0].id == entry.id;
}

std::vector<LogCount> SpoolFile::count() {
  std::vector<LogCount> out;
  Query query(*database_,
              "SELECT vhost, is_set_aside, count(*), sum(bytes) "
              "FROM log GROUP BY vhost, is_set_aside");
  while (query.next())
    out.push_back({query.text(0), query.number(1) != 0, static_cast<uint64_t>(query.number(2)),
                   static_cast<uint64_t>(query.number(3))});
  for (LogCount& count : out) {
    if (gone_.size() == 0) {
      if (count.is_set_aside) count.damaged = count_damaged(count.vhost);
      continue;
    }
    count.messages = count.bytes = 0;
    for (uint64_t after_id = 0;;) {
      const std::vector<LogEntry> page = read(count.vhost, count.is_set_aside, after_id, 1000);
      if (page.empty()) break;
      after_id = page.back().id;
      count.messages += page.size();
      for (const LogEntry& entry : page) {
        count.bytes += entry.bytes;
        if (entry.is_set_aside_as_damaged()) ++count.damaged;
      }
    }
  }
  return out;
}

uint64_t SpoolFile::count_damaged(const std::string& vhost) {
  const std::string reason = damaged_reason;
  Query query(*database_, "SELECT count(*) FROM log WHERE vhost = ? AND is_set_aside = 1 AND reason = ?");
  return query.with(vhost, reason).next() ? static_cast<uint64_t>(query.number(0)) : 0;
}

std::vector<LogEntry> SpoolFile::read(const std::string& vhost, bool is_set_aside, uint64_t after_id,
                                      size_t count) {
  std::vector<LogEntry> out;
  while (out.size() < count) {
    std::vector<LogEntry> page;
    read_.with(vhost, is_set_aside, gone_.first_absent(after_id + 1) - 1, count);
    while (read_.next()) {
      const auto number = [this](int column) { return static_cast<uint64_t>(read_.number(column)); };
      page.push_back({number(0), vhost, number(1), number(2), number(3), is_set_aside, read_.text(4)});
    }
    for (LogEntry& entry : page) {
      after_id = entry.id;
      if (!gone_.contains(entry.id) && out.size() < count) out.push_back(std::move(entry));
    }
    if (page.size() < count) break;
  }
  return out;
}

std::optional<StoredMessage> SpoolFile::message(uint64_t id) {
  Query& row = checksums_ ? checksums_->get_message : get_;
  if (gone_.contains(id) || !row.with(id).next()) return std::nullopt;
  SpooledPublish publish = publish_of(row);
  const Bytes body = row.bytes(4);
  publish.body.assign(body.begin(), body.end());
  std::optional<uint64_t> stored;
  if (checksums_ && row.number(5) != 0) stored = static_cast<uint64_t>(row.number(6));
  row.end();
  publish.local = local_payload(id);
  // A read that has missed the local payload must not make the message look damaged.
  if (has_error()) return std::nullopt;
  const uint64_t found = message_checksum(publish), expected = stored.value_or(found);
  return StoredMessage{std::move(publish), expected, found != expected};
}

std::optional<SpooledPublish> SpoolFile::message_without_body(uint64_t id, uint64_t& body_bytes) {
  if (gone_.contains(id) || !get_without_body_.with(id).next()) return std::nullopt;
  body_bytes = static_cast<uint64_t>(get_without_body_.number(4));
  SpooledPublish out = publish_of(get_without_body_);
  get_without_body_.end();
  out.local = local_payload(id);
  return out;
}

std::optional<LocalPayload> SpoolFile::local_payload(uint64_t id) {
  if (!has_uploads_ || gone_.contains(id)) return std::nullopt;
  Query query(*database_, "SELECT store, key, bytes, xxh128 FROM payload WHERE id = ?");
  if (!query.with(id).next()) return std::nullopt;
  return LocalPayload{query.text(0), query.text(1), static_cast<uint64_t>(query.number(2)), query.text(3)};
}

void SpoolFile::for_each_local_key(const std::function<void(const std::string&)>& visit) {
  if (!has_uploads_) return;
  // The claim in the body has the key too, which saves the file if the other copy of the key is damaged.
  Query query(*database_, "SELECT key, substr(body, ?) FROM payload LEFT JOIN message USING (id)");
  query.with(uint64_t{proto::claim_prefix_bytes + 1});
  while (query.next()) {
    const std::string key = query.text(0), claimed_key = query.text(1);
    visit(key);
    if (claimed_key != key) visit(claimed_key);
  }
}

SpoolFile::State SpoolFile::state() {
  State out;
  Query query(*database_, "SELECT next_id, spool_ms, unix_ms, boot_ms, boot_id, host FROM state");
  if (!query.next()) return out;
  const auto number = [&query](int column) { return static_cast<uint64_t>(query.number(column)); };
  out.next_id = std::max(number(0), static_cast<uint64_t>(database_->ask("SELECT max(id) + 1 FROM message")));
  out.clock = {number(1), number(2), number(3), query.text(4)};
  out.host = query.text(5);
  return out;
}

void SpoolFile::note_state(const State& state) {
  note_state_
      .with(state.next_id, state.clock.spool_ms, state.clock.unix_ms, state.clock.boot_ms,
            state.clock.boot_id, state.host)
      .run();
}

std::vector<std::pair<std::string, Buffer>> SpoolFile::facts() {
  std::vector<std::pair<std::string, Buffer>> out;
  Query query(*database_, "SELECT name, value FROM fact");
  while (query.next()) {
    const Bytes value = query.bytes(1);
    out.emplace_back(query.text(0), Buffer(value.begin(), value.end()));
  }
  return out;
}

void SpoolFile::note_fact(const std::string& name, const Buffer& value) {
  if (value.empty())
    forget_fact_.with(name).run();
  else
    note_fact_.with(name, value).run();
}

}  // namespace bellhop

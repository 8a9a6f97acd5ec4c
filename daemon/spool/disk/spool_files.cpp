#include "daemon/spool/disk/spool_files.h"

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <string_view>

#include "daemon/log/log_line.h"
#include "daemon/spool/disk/message_checksum.h"
#include "daemon/spool/disk/spool_disk.h"
#include "proto/text.h"

namespace bellhop {

namespace {

constexpr std::string_view prefix = "messages-", suffix = ".db", log_suffix = "-wal",
                           damaged_suffix = ".damaged";
constexpr size_t files_max = 16;

// 0: it is none of ours.
uint64_t file_number_of(std::string_view name) {
  if (!name.starts_with(prefix) || !name.ends_with(suffix)) return 0;
  name = name.substr(prefix.size(), name.size() - prefix.size() - suffix.size());
  return whole_number<uint64_t>(name).value_or(0);
}

std::string path_of(const std::string& folder, uint64_t number) {
  return folder + "/" + std::string(prefix) + std::to_string(number) + std::string(suffix);
}

void remove_database(const std::string& path) {
  std::remove(path.c_str());
  std::remove((path + std::string(log_suffix)).c_str());
}

}  // namespace

Result<std::unique_ptr<SpoolFiles>> SpoolFiles::open(const std::string& folder) {
  std::unique_ptr<SpoolFiles> out(new SpoolFiles(folder));
  std::vector<uint64_t> numbers;
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator(folder, error)) {
    if (const uint64_t number = file_number_of(entry.path().filename().native()); number != 0)
      numbers.push_back(number);
  }
  if (error) return Error{folder + ": " + error.message()};
  std::sort(numbers.begin(), numbers.end());
  for (const uint64_t number : numbers) {
    const std::string path = path_of(folder, number);
    out->next_number_ = number + 1;
    Database::Trouble trouble{};
    auto file = SpoolFile::open(path, trouble);
    if (file)
      out->files_.push_back(std::move(file.value()));
    else if (trouble == Database::Trouble::damaged)
      out->set_aside_damaged(path, file.error());
    else
      return Error{file.error()};
  }
  if (out->files_.empty()) {
    if (auto opened = out->open_next(); !opened) return Error{opened.error()};
  }
  for (size_t i = 0; i + 1 < out->files_.size(); ++i) out->files_[i]->take_no_more();
  return out;
}

Result<void> SpoolFiles::open_next() {
  if (files_.size() >= files_max)
    return Error{folder_ + ": flushes failed in " + std::to_string(files_max) +
                 " files that still hold messages; replace the disk"};
  std::error_code ignored;
  while (std::filesystem::exists(path_of(folder_, next_number_) + std::string(damaged_suffix), ignored))
    ++next_number_;
  const std::string path = path_of(folder_, next_number_);
  const bool was_there = std::filesystem::exists(path, ignored);
  Database::Trouble trouble{};
  auto file = SpoolFile::open(path, trouble);
  if (!file) {
    if (!was_there) remove_database(path);
    return Error{file.error()};
  }
  ++next_number_;
  if (!files_.empty()) files_.back()->take_no_more();
  files_.push_back(std::move(file.value()));
  is_first_ = true;
  return {};
}

void SpoolFiles::begin() {
  if (!has_writable()) no_file_ = open_next();
  for (const auto& file : files_) file->begin();
  measure_room();
}

void SpoolFiles::measure_room() {
  const auto disk = read_spool_disk(folder_);
  room_bytes_ = disk ? disk->free_bytes : UINT64_MAX;
  reserve_bytes_ = disk ? spool_reserve_bytes(*disk) : 0;
  if (room_bytes_ < 2 * reserve_bytes_) room_bytes_ += reusable_bytes();
}

// A message is on disk twice for a while: in SQLite's log, and in its place.
Result<void> SpoolFiles::take_room(uint64_t bytes) {
  if (room_bytes_ < reserve_bytes_ || room_bytes_ < reserve_bytes_ / 2 + 2 * bytes)
    return Error{std::string(spool_is_full) + ": the disk of " + folder_ + " is down to its reserve of " +
                 std::to_string(reserve_bytes_) + " bytes"};
  room_bytes_ -= 2 * bytes;
  return {};
}

Result<void> SpoolFiles::commit() {
  Result<void> outcome = no_file_;
  // The state is one more page to flush. An append seldom needs it: its message holds the highest id.
  if (const auto now = std::chrono::steady_clock::now(); has_writable() && (is_first_ || now >= note_at_)) {
    note_(*files_.back(), is_first_);
    note_at_ = now + std::chrono::seconds(1);
  }
  // An older file only deletes, and tries that again by itself.
  static_cast<void>(for_each_file([&outcome](SpoolFile& file) {
    const bool takes_more = file.takes_more();
    Result<void> done = file.commit();
    if (takes_more) outcome = done;
    return done;
  }));
  is_first_ = !outcome;
  for (const auto& [id, entry] : std::exchange(copied_, {})) {
    if (outcome && file_of(entry).has(entry)) remove(entry);
  }
  return outcome;
}

Result<void> SpoolFiles::end_reading() {
  remove_used_up();
  return for_each_file(&SpoolFile::end_reading);
}

Result<void> SpoolFiles::tidy_up() {
  remove_used_up();
  const auto now = std::chrono::steady_clock::now();
  Result<void> outcome = for_each_file([this, now](SpoolFile& file) {
    const bool had_remains = file.has_remains();
    Result<void> tidied = file.tidy_up(now >= erased_at_ + erasing_pause_);
    if (had_remains && !file.has_remains()) erased_at_ = now;
    return tidied;
  });
  if (std::exchange(is_count_due_, false) && count_) count_();
  return outcome;
}

std::optional<std::chrono::steady_clock::time_point> SpoolFiles::erasing_due_at() const {
  if (erasing_pause_.count() == 0 || files_.empty() || !files_.back()->may_need_erasing())
    return std::nullopt;
  return erased_at_ + erasing_pause_;
}

void SpoolFiles::clean() {
  note_at_ = {};  // this transaction writes the spool's state, which most leave out
  for (const auto& file : files_) file->clean();
}

bool SpoolFiles::has_removed() const {
  return std::any_of(files_.begin(), files_.end(), [](const auto& file) { return file->has_removed(); });
}

Result<void> SpoolFiles::for_each_file(const std::function<Result<void>(SpoolFile&)>& work) {
  Result<void> outcome;
  for (size_t i = files_.size(); i-- > 0;) {
    const Result<void> done = work(*files_[i]);
    if (outcome) outcome = done;
    if (!files_[i]->is_damaged()) continue;
    const std::string path = files_[i]->path();
    files_.erase(files_.begin() + static_cast<std::ptrdiff_t>(i));
    set_aside_damaged(path, done ? std::string() : done.error());
    is_count_due_ = true;
  }
  return outcome;
}

uint64_t SpoolFiles::count_damaged() const {
  uint64_t count = 0;
  std::error_code error;
  for (std::filesystem::directory_iterator at(folder_, error), end; !error && at != end;
       at.increment(error)) {
    if (at->path().native().ends_with(damaged_suffix)) ++count;
  }
  return count;
}

// Its messages are not sent, and nothing of it is changed: somebody may be able to read them.
void SpoolFiles::set_aside_damaged(const std::string& path, const std::string& reason) {
  const std::string to = path + std::string(damaged_suffix);
  has_news_of_damage_ = true;
  std::rename(path.c_str(), to.c_str());
  std::rename((path + std::string(log_suffix)).c_str(), (to + std::string(log_suffix)).c_str());
  log_error("spool file is damaged, bellhop set it aside and does not send what is in it",
            {{"file", to}, {"reason", reason}});
}

void SpoolFiles::remove_used_up() {
  for (size_t i = 0; i + 1 < files_.size();) {
    if (!files_[i]->is_used_up()) {
      ++i;
      continue;
    }
    const std::string path = files_[i]->path();
    files_.erase(files_.begin() + static_cast<std::ptrdiff_t>(i));
    remove_database(path);
  }
}

void SpoolFiles::put(const LogEntry& entry, const SpooledPublish& publish) {
  if (has_writable()) files_.back()->put(entry, publish, message_checksum(publish));
}

SpoolFile& SpoolFiles::file_of(const LogEntry& entry) {
  for (size_t i = 0; i + 1 < files_.size(); ++i) {
    if (files_[i]->has(entry)) return *files_[i];
  }
  return *files_.back();
}

void SpoolFiles::remove(const LogEntry& entry) {
  file_of(entry).remove(entry);
}

void SpoolFiles::change(const LogEntry& entry, const LogEntry& changed) {
  SpoolFile& file = file_of(entry);
  if (file.takes_more()) {
    file.change(entry, changed);
  } else if (const auto stored = file.message(entry.id)) {
    if (has_writable()) files_.back()->put(changed, stored->publish, stored->checksum);
    copied_.emplace(entry.id, entry);
  }
}

void SpoolFiles::replace(const LogEntry& entry, const LogEntry& changed, const SpooledPublish& publish) {
  if (SpoolFile& file = file_of(entry); file.takes_more())
    file.erase(entry);
  else
    copied_.emplace(entry.id, entry);
  put(changed, publish);
}

bool SpoolFiles::has_failed_read() const {
  return std::any_of(files_.begin(), files_.end(), [](const auto& file) { return file->has_error(); });
}

std::optional<LogEntry> SpoolFiles::find(const std::string& vhost, bool is_set_aside, uint64_t id) {
  std::vector<LogEntry> found = read(vhost, is_set_aside, id - 1, 1);
  if (found.empty() || found[0].id != id) return std::nullopt;
  return std::move(found[0]);
}

std::vector<LogEntry> SpoolFiles::read(const std::string& vhost, bool is_set_aside, uint64_t after_id,
                                       size_t count) {
  if (files_.size() == 1) return files_[0]->read(vhost, is_set_aside, after_id, count);
  std::vector<LogEntry> out;
  for (const auto& file : files_) {
    for (LogEntry& entry : file->read(vhost, is_set_aside, after_id, count)) out.push_back(std::move(entry));
  }
  std::erase_if(out, [this](const LogEntry& entry) { return copied_.contains(entry.id); });
  std::sort(out.begin(), out.end(), [](const LogEntry& a, const LogEntry& b) { return a.id < b.id; });
  if (out.size() > count) out.resize(count);
  return out;
}

std::optional<StoredMessage> SpoolFiles::message(uint64_t id) {
  for (const auto& file : files_) {
    if (auto found = file->message(id)) return found;
  }
  return std::nullopt;
}

std::optional<SpooledPublish> SpoolFiles::message_without_body(uint64_t id, uint64_t& body_bytes) {
  for (const auto& file : files_) {
    if (auto found = file->message_without_body(id, body_bytes)) return found;
  }
  return std::nullopt;
}

std::optional<LocalPayload> SpoolFiles::local_payload(uint64_t id) {
  for (const auto& file : files_) {
    if (auto found = file->local_payload(id)) return found;
  }
  return std::nullopt;
}

std::vector<LogCount> SpoolFiles::count() {
  std::vector<LogCount> out;
  for (const auto& file : files_) {
    for (LogCount& count : file->count()) out.push_back(std::move(count));
  }
  return out;
}

}  // namespace bellhop

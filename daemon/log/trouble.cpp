#include "daemon/log/trouble.h"

#include <algorithm>

namespace bellhop {

namespace {

int64_t seconds(TroubleBook::Clock::duration time) {
  return std::chrono::duration_cast<std::chrono::seconds>(time).count();
}

std::pair<std::string, std::string> key_of(const std::string& kind, const std::string& subject) {
  return {kind, subject.substr(0, TroubleBook::subject_bytes_max)};
}

}  // namespace

void TroubleBook::happened(const std::string& kind, const std::string& subject,
                           spdlog::level::level_enum level, const std::string& message,
                           const LogFields& fields, Clock::time_point now) {
  const std::lock_guard<std::mutex> lock(mutex_);
  auto key = key_of(kind, subject);
  auto found = entries_.find(key);
  if (found != entries_.end()) {
    const Entry& old = found->second;
    const bool is_done = old.is_over && old.over_message.empty() && now - old.told >= summary_pause;
    if (is_done || now - old.last > forgotten_after) {
      tell_untold(found->second, now);
      erase(found);
      found = entries_.end();
    }
  }
  if (found == entries_.end()) {
    make_room(now);
    Entry entry;
    entry.level = level;
    entry.began = entry.told = entry.last = now;
    entry.count = 1;
    entries_.emplace(std::move(key), std::move(entry));
    entries_known_.store(entries_.size(), std::memory_order_relaxed);
    write_(level, message, fields);
    return;
  }
  Entry& entry = found->second;
  entry.count++;
  entry.untold++;
  entry.last = now;
  entry.message = message;
  entry.fields = fields;
  entry.is_over = false;
  if (now - entry.told >= summary_pause) tell_untold(entry, now);
}

void TroubleBook::tell_untold(Entry& entry, Clock::time_point now) {
  if (entry.untold == 0) return;
  if (entry.untold > 1)
    entry.fields.add({{"times", entry.untold}, {"seconds", std::max<int64_t>(seconds(now - entry.told), 1)}});
  // A summary may come after the recovery, and must not be taken for the present.
  if (now - entry.last >= std::chrono::seconds(5))
    entry.fields.add({"ago_seconds", seconds(now - entry.last)});
  write_(entry.level, entry.message, entry.fields);
  entry.untold = 0;
  entry.told = now;
}

void TroubleBook::over(const std::string& kind, const std::string& subject, const std::string& message,
                       const LogFields& fields, Clock::time_point now) {
  if (is_empty()) return;
  const std::lock_guard<std::mutex> lock(mutex_);
  const auto found = entries_.find(key_of(kind, subject));
  if (found != entries_.end()) end(found->second, message, fields, now);
}

void TroubleBook::all_over(const std::string& kind, const std::string& message, const LogFields& fields,
                           Clock::time_point now) {
  if (is_empty()) return;
  const std::lock_guard<std::mutex> lock(mutex_);
  for (auto& [key, entry] : entries_) {
    if (key.first == kind) end(entry, message, fields, now);
  }
}

void TroubleBook::end(Entry& entry, const std::string& message, const LogFields& fields,
                      Clock::time_point now) {
  if (entry.is_over) return;
  entry.is_over = true;
  entry.over_message = message;
  entry.over_fields = fields;
  if (!entry.was_over || now - entry.told >= summary_pause) tell_over(entry, now);
}

void TroubleBook::tell_over(Entry& entry, Clock::time_point now) {
  entry.over_fields.add({{"times", entry.count}, {"seconds", seconds(now - entry.began)}});
  write_(spdlog::level::info, entry.over_message, entry.over_fields);
  entry.over_message.clear();
  entry.was_over = true;
  entry.untold = 0;
  entry.told = now;
}

void TroubleBook::tell_latest(Entry& entry, Clock::time_point now) {
  if (entry.is_over && !entry.over_message.empty())
    tell_over(entry, now);
  else
    tell_untold(entry, now);
}

void TroubleBook::sum_up(Clock::time_point now) {
  if (is_empty()) return;
  const std::lock_guard<std::mutex> lock(mutex_);
  for (auto each = entries_.begin(); each != entries_.end();) {
    const auto entry = each++;
    if (now - entry->second.told >= summary_pause) tell_latest(entry->second, now);
    if (entry->second.untold == 0 && now - entry->second.last >= forgotten_after) erase(entry);
  }
}

void TroubleBook::sum_up_all(Clock::time_point now) {
  const std::lock_guard<std::mutex> lock(mutex_);
  for (auto& [key, entry] : entries_) tell_latest(entry, now);
}

void TroubleBook::erase(Entries::iterator entry) {
  entries_.erase(entry);
  entries_known_.store(entries_.size(), std::memory_order_relaxed);
}

// The one that has been quiet longest goes: what is going on stays known.
void TroubleBook::make_room(Clock::time_point now) {
  if (entries_.size() < entries_max) return;
  const auto quietest = std::min_element(entries_.begin(), entries_.end(), [](const auto& a, const auto& b) {
    return a.second.last < b.second.last;
  });
  tell_latest(quietest->second, now);
  erase(quietest);
}

std::string subject_of_reason(const std::string& reason) {
  std::string out;
  std::string_view rest = std::string_view(reason).substr(0, TroubleBook::subject_bytes_max);
  while (!rest.empty()) {
    // A number or an id, with its inner dashes; else one character.
    const size_t id_bytes = rest.front() == '-' ? 0 : rest.find_first_not_of("0123456789abcdef-");
    const std::string_view word = rest.substr(0, std::max<size_t>(id_bytes, 1));
    out += word.find_first_of("0123456789") == std::string_view::npos ? word : "#";
    rest.remove_prefix(word.size());
  }
  return out;
}

TroubleBook& troubles() {
  static TroubleBook book([](spdlog::level::level_enum level, const std::string& message,
                             const LogFields& fields) { log_line(level, message, fields); });
  return book;
}

void tell_trouble(const std::string& kind, const std::string& subject, const std::string& message,
                  const LogFields& fields, spdlog::level::level_enum level) {
  troubles().happened(kind, subject, level, message, fields, TroubleBook::Clock::now());
}

void trouble_over(const std::string& kind, const std::string& subject, const std::string& message,
                  const LogFields& fields) {
  troubles().over(kind, subject, message, fields, TroubleBook::Clock::now());
}

}  // namespace bellhop

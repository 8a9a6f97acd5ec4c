#include "daemon/metrics/forbidden_publishes.h"

#include <algorithm>
#include <utility>

#include "daemon/base/fixed_wait.h"

namespace bellhop {

namespace {

void drop_quiet_entries(std::vector<ForbiddenPublishes::Entry>& entries,
                        ForbiddenPublishes::Clock::time_point now) {
  const std::chrono::milliseconds shown_for(fixed_wait_ms("forbidden", 600'000));
  std::erase_if(entries, [now, shown_for](const auto& each) { return now - each.latest > shown_for; });
}

}  // namespace

void ForbiddenPublishes::add(const std::string& vhost, const ForbiddenExchange& exchange, std::string reason,
                             Clock::time_point now) {
  const std::lock_guard lock(mutex_);
  ++total_;
  drop_quiet_entries(entries_, now);
  auto entry = std::ranges::find_if(entries_, [&vhost, &exchange](const Entry& each) {
    return each.vhost == vhost && each.exchange == exchange;
  });
  if (entry == entries_.end()) {
    if (entries_.size() == entries_max)
      entries_.erase(std::ranges::min_element(entries_, {}, &Entry::latest));
    entry = entries_.insert(entries_.end(), {vhost, exchange});
  }
  ++entry->count;
  entry->latest = now;
  entry->reason = std::move(reason);
}

std::vector<ForbiddenPublishes::Entry> ForbiddenPublishes::current(Clock::time_point now) const {
  const std::lock_guard lock(mutex_);
  std::vector<Entry> recent = entries_;
  drop_quiet_entries(recent, now);
  return recent;
}

uint64_t ForbiddenPublishes::total() const {
  const std::lock_guard lock(mutex_);
  return total_;
}

}  // namespace bellhop

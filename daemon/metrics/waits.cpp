#include "daemon/metrics/waits.h"

#include <algorithm>
#include <map>
#include <mutex>
#include <set>

namespace bellhop {

namespace {

struct All {
  std::mutex mutex;
  // Under the mutex. A store's former and its present self may both wait.
  std::multiset<std::pair<Wait::For, std::string>> whats;
  std::map<std::pair<Wait::For, std::string>, std::string> reasons;  // only of those in `whats`
};

All& all() {
  static auto* const kept = new All;  // a store's thread may be the last to end
  return *kept;
}

}  // namespace

void Wait::begin(std::string reason) {
  const bool is_new = !is_on_.exchange(true);
  if (!is_new && reason.empty()) return;
  const std::lock_guard<std::mutex> lock(all().mutex);
  if (is_new) all().whats.insert(what_);
  if (!reason.empty() && all().whats.contains(what_)) all().reasons[what_] = std::move(reason);
}

bool Wait::over() {
  if (!is_on_.load(std::memory_order_relaxed) || !is_on_.exchange(false)) return false;
  const std::lock_guard<std::mutex> lock(all().mutex);
  if (const auto found = all().whats.find(what_); found != all().whats.end()) all().whats.erase(found);
  if (!all().whats.contains(what_)) all().reasons.erase(what_);
  return true;
}

std::vector<std::string> what_is_waited_for(Wait::For kind) {
  const std::lock_guard<std::mutex> lock(all().mutex);
  std::set<std::string> distinct;
  for (const auto& [its_kind, what] : all().whats) {
    if (its_kind == kind) distinct.insert(what);
  }
  return {distinct.begin(), distinct.end()};
}

std::string reason_of_wait(const std::string& what) {
  const std::lock_guard<std::mutex> lock(all().mutex);
  const auto found = all().reasons.find({Wait::For::setting, what});
  return found == all().reasons.end() ? "" : found->second;
}

uint64_t count_of_waits(Wait::For kind) {
  const std::lock_guard<std::mutex> lock(all().mutex);
  return static_cast<uint64_t>(
      std::ranges::count(all().whats, kind, &std::pair<Wait::For, std::string>::first));
}

}  // namespace bellhop

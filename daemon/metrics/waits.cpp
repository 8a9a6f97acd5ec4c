#include "daemon/metrics/waits.h"

#include <algorithm>
#include <mutex>
#include <set>

namespace bellhop {

namespace {

struct All {
  std::mutex mutex;
  // Under the mutex. A store's former and its present self may both wait.
  std::multiset<std::pair<Wait::For, std::string>> whats;
};

All& all() {
  static auto* const kept = new All;  // a store's thread may be the last to end
  return *kept;
}

}  // namespace

void Wait::begin() {
  if (is_on_.exchange(true)) return;
  const std::lock_guard<std::mutex> lock(all().mutex);
  all().whats.insert(what_);
}

bool Wait::over() {
  if (!is_on_.load(std::memory_order_relaxed) || !is_on_.exchange(false)) return false;
  const std::lock_guard<std::mutex> lock(all().mutex);
  if (const auto found = all().whats.find(what_); found != all().whats.end()) all().whats.erase(found);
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

uint64_t count_of_waits(Wait::For kind) {
  const std::lock_guard<std::mutex> lock(all().mutex);
  return static_cast<uint64_t>(
      std::ranges::count(all().whats, kind, &std::pair<Wait::For, std::string>::first));
}

}  // namespace bellhop

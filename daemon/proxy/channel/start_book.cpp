#include "daemon/proxy/channel/start_book.h"

#include <algorithm>

namespace bellhop {

std::vector<StartBook::Entry>::iterator StartBook::first_unanswered(const ConfirmWindow& confirms) {
  return std::partition_point(entries_.begin(), entries_.end(), [&confirms](const Entry& entry) {
    return entry.client_tag < confirms.answered_below();
  });
}

// At least half of it is free afterwards, so an entry is moved once on average.
void StartBook::make_room(const ConfirmWindow& confirms) {
  constexpr size_t entries_min = 64;
  entries_.erase(entries_.begin(), first_unanswered(confirms));
  entries_.reserve(std::max(entries_min, 2 * entries_.size()));
}

bool StartBook::find_returned(ConfirmWindow& confirms, uint64_t key, bool is_unique,
                              std::vector<uint64_t>& tags) {
  bool is_found = false;
  for (auto entry = first_unanswered(confirms); entry != entries_.end(); ++entry) {
    if (entry->key != key || !confirms.waits_for_broker(entry->client_tag)) continue;
    is_found = true;
    if (!entry->is_returned) tags.push_back(entry->client_tag);
    entry->is_returned = true;
    if (is_unique) break;
  }
  return is_found;
}

}  // namespace bellhop

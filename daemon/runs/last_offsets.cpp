#include "daemon/runs/last_offsets.h"

#include <algorithm>

#include "daemon/runs/run_table.h"

namespace bellhop {

namespace {

constexpr int hash_shift = 32;
constexpr size_t unsorted_min = 64;

bool is_same_hash(uint64_t one, uint64_t other) {
  return one >> hash_shift == other >> hash_shift;
}

}  // namespace

LastOffsets::LastOffsets(uint64_t after, size_t bytes_max)
    : after_(after), entries_max_(bytes_max / sizeof(uint64_t)) {
  entries_.reserve(entries_max_);  // untouched pages cost nothing
}

uint64_t LastOffsets::entry_of(std::string_view run, uint64_t offset) const {
  return RunTable::hash_of(run) << hash_shift | std::min<uint64_t>(offset - after_, UINT32_MAX);
}

bool LastOffsets::add(std::string_view run, uint64_t offset) {
  entries_.push_back(entry_of(run, offset));
  // Room for a quarter more is always left, so that sorting takes a constant share of the time.
  if (entries_.size() < std::max(std::min(2 * sorted_, entries_max_), sorted_ + sorted_ / 4 + unsorted_min))
    return true;
  compact();
  return sorted_ + sorted_ / 4 + unsorted_min <= entries_max_;
}

void LastOffsets::compact() {
  const auto unsorted = entries_.begin() + static_cast<ptrdiff_t>(sorted_);
  std::sort(unsorted, entries_.end());
  std::inplace_merge(entries_.begin(), unsorted, entries_.end());
  entries_.erase(entries_.begin(), std::unique(entries_.rbegin(), entries_.rend(), is_same_hash).base());
  sorted_ = entries_.size();
}

void LastOffsets::forget_from(size_t bucket) {
  compact();
  std::erase_if(entries_,
                [bucket](uint64_t entry) { return (entry >> hash_shift) % RunTable::buckets >= bucket; });
  sorted_ = entries_.size();
}

bool LastOffsets::ends_before(std::string_view run, uint64_t offset) {
  if (sorted_ != entries_.size()) compact();
  const uint64_t here = entry_of(run, offset);
  const auto later = std::lower_bound(entries_.begin(), entries_.end(), here);
  return later == entries_.end() || !is_same_hash(*later, here);
}

}  // namespace bellhop

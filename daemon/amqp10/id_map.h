// IdMap: values by numbers that are added in rising order and removed in any, such as unsettled deliveries.
// It allocates nothing in steady state, and one old entry does not make it grow. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

namespace bellhop::amqp10 {

template <typename Entry>
class IdMap {
 public:
  bool empty() const { return count_ == 0; }
  size_t size() const { return count_; }

  // Precondition: `id` is greater than all before. References to other entries become invalid.
  Entry& add(uint64_t id, Entry entry) {
    if (slots_.size() >= 2 * count_ + spare_slots) {
      std::erase_if(slots_, [](const Slot& slot) { return !slot.entry; });
      first_ = 0;
    }
    count_++;
    return *slots_.emplace_back(Slot{id, std::move(entry)}).entry;
  }
  // Null if there is none.
  Entry* find(uint64_t id) {
    const size_t at = position_of(id);
    return at < slots_.size() && slots_[at].id == id && slots_[at].entry ? &*slots_[at].entry : nullptr;
  }
  template <typename Predicate>
  bool has_before(uint64_t id, Predicate is_it) const {
    for (size_t at = first_; at < slots_.size() && slots_[at].id < id; ++at) {
      if (slots_[at].entry && is_it(*slots_[at].entry)) return true;
    }
    return false;
  }
  // Calls `visit(id, entry)` for those from `first` to `last`, and removes each for which it returns true.
  // `visit` must not add or remove any.
  template <typename Visit>
  void sweep(uint64_t first, uint64_t last, Visit visit) {
    for (size_t at = position_of(first); at < slots_.size() && slots_[at].id <= last; ++at) {
      Slot& slot = slots_[at];
      if (!slot.entry || !visit(slot.id, *slot.entry)) continue;
      slot.entry.reset();
      count_--;
    }
    while (first_ < slots_.size() && !slots_[first_].entry) first_++;
  }

 private:
  static constexpr size_t spare_slots = 32;
  struct Slot {
    uint64_t id;
    std::optional<Entry> entry;
  };

  // Of the first slot with at least that id.
  size_t position_of(uint64_t id) const {
    if (first_ == slots_.size() || id <= slots_[first_].id) return first_;
    const uint64_t distance = id - slots_[first_].id;
    if (distance < slots_.size() - first_ && slots_[first_ + distance].id == id) return first_ + distance;
    const auto begin = slots_.begin() + static_cast<ptrdiff_t>(first_);
    return static_cast<size_t>(std::ranges::lower_bound(begin, slots_.end(), id, {}, &Slot::id) -
                               slots_.begin());
  }

  std::vector<Slot> slots_;
  size_t first_ = 0;  // all before it are empty
  size_t count_ = 0;
};

}  // namespace bellhop::amqp10

// A set of message numbers that mostly follow each other: ranges, so that a million of them take no room.
#pragma once

#include <cstddef>
#include <cstdint>
#include <iterator>
#include <map>

namespace bellhop {

class IdSet {
 public:
  // False: it was there.
  bool insert(uint64_t id) {
    auto next = ranges_.upper_bound(id);
    const auto before = next == ranges_.begin() ? ranges_.end() : std::prev(next);
    if (before != ranges_.end() && id <= before->second) return false;
    uint64_t last = id;
    if (next != ranges_.end() && next->first == id + 1) {
      last = next->second;
      ranges_.erase(next);
    }
    if (before != ranges_.end() && before->second + 1 == id)
      before->second = last;
    else
      ranges_[id] = last;
    ++size_;
    return true;
  }
  // The first number from `id` on that is not in the set.
  uint64_t first_absent(uint64_t id) const {
    const auto next = ranges_.upper_bound(id);
    return next != ranges_.begin() && id <= std::prev(next)->second ? std::prev(next)->second + 1 : id;
  }
  bool contains(uint64_t id) const { return first_absent(id) != id; }
  void clear() {
    ranges_.clear();
    size_ = 0;
  }
  size_t size() const { return size_; }
  size_t ranges() const { return ranges_.size(); }

 private:
  std::map<uint64_t, uint64_t> ranges_;  // first, last
  size_t size_ = 0;
};

}  // namespace bellhop

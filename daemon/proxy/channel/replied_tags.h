// RepliedTags: the deliveries of a channel that a reply has taken from their worker, and that the worker has
// not settled yet. bellhop swallows its one ack, nack or reject of each. One thread (the session's).
#pragma once

#include <algorithm>
#include <cstdint>
#include <set>

namespace bellhop {

class RepliedTags {
 public:
  bool empty() const { return tags_.empty() && forgotten_up_to_ == 0; }
  bool contains(uint64_t tag) const { return tags_.contains(tag); }
  // A worker may never acknowledge, so of the oldest tags only the highest is kept.
  void add(uint64_t tag) {
    tags_.insert(tag);
    if (tags_.size() <= count_max) return;
    forgotten_up_to_ = std::max(forgotten_up_to_, *tags_.begin());
    tags_.erase(tags_.begin());
  }
  // The worker settles `tag`, as in basic.ack. True: that tag may be one of these.
  bool settle(uint64_t tag, bool multiple) {
    const bool is_known = tags_.erase(tag) != 0 || (tag != 0 && tag <= forgotten_up_to_);
    if (multiple) tags_.erase(tags_.begin(), tag == 0 ? tags_.end() : tags_.upper_bound(tag));
    return is_known;
  }

 private:
  static constexpr size_t count_max = 4096;

  std::set<uint64_t> tags_;
  uint64_t forgotten_up_to_ = 0;
};

}  // namespace bellhop

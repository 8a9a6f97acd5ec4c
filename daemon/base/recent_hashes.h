// RecentHashes: a bounded set. When it is full, the hash that was added first is forgotten. Any thread.
#pragma once

#include <cstdint>
#include <list>
#include <mutex>
#include <unordered_map>

namespace bellhop {

class RecentHashes {
 public:
  static constexpr size_t count_max = 4096;

  bool empty() const {
    const std::lock_guard lock(mutex_);
    return places_.empty();
  }
  bool has(uint64_t hash) const {
    const std::lock_guard lock(mutex_);
    return places_.contains(hash);
  }
  // False: it had it already.
  bool add(uint64_t hash) {
    const std::lock_guard lock(mutex_);
    if (places_.contains(hash)) return false;
    if (order_.size() == count_max) {
      places_.erase(order_.front());
      order_.pop_front();
    }
    places_.emplace(hash, order_.insert(order_.end(), hash));
    return true;
  }
  // False: it did not have it.
  bool remove(uint64_t hash) {
    const std::lock_guard lock(mutex_);
    const auto place = places_.extract(hash);
    if (place) order_.erase(place.mapped());
    return !place.empty();
  }

 private:
  mutable std::mutex mutex_;
  std::list<uint64_t> order_;
  std::unordered_map<uint64_t, std::list<uint64_t>::iterator> places_;
};

}  // namespace bellhop

// Suspects: the deliveries that were their consumer's oldest when it ended, by Input::identity
// (retry/lost_workers.h). When the table is full, the earliest suspect is forgotten. Any thread.
#pragma once

#include <cstdint>
#include <list>
#include <mutex>
#include <unordered_map>

namespace bellhop {

class Suspects {
 public:
  static constexpr size_t count_max = 4096;

  bool has(uint64_t identity) const {
    const std::lock_guard lock(mutex_);
    return places_.contains(identity);
  }
  void remember(uint64_t identity) {
    const std::lock_guard lock(mutex_);
    if (places_.contains(identity)) return;
    places_.emplace(identity, order_.insert(order_.end(), identity));
    if (order_.size() <= count_max) return;
    places_.erase(order_.front());
    order_.pop_front();
  }
  // False: it was no suspect.
  bool forget(uint64_t identity) {
    const std::lock_guard lock(mutex_);
    const auto place = places_.extract(identity);
    if (place) order_.erase(place.mapped());
    return !place.empty();
  }

 private:
  mutable std::mutex mutex_;
  std::list<uint64_t> order_;
  std::unordered_map<uint64_t, std::list<uint64_t>::iterator> places_;
};

}  // namespace bellhop

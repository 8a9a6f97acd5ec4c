// WeakList: finds objects again that callbacks own, without keeping them alive. One thread.
#pragma once

#include <memory>
#include <vector>

namespace bellhop {

template <typename T>
class WeakList {
 public:
  // Amortised constant time.
  void add(const std::shared_ptr<T>& object) {
    if (entries_.size() >= prune_at_) prune();
    entries_.emplace_back(object);
  }
  // `visit` must not add.
  void for_each(const auto& visit) {
    prune();
    for (const auto& entry : entries_) visit(*entry.lock());
  }

 private:
  void prune() {
    std::erase_if(entries_, [](const auto& entry) { return entry.expired(); });
    prune_at_ = 2 * entries_.size();
  }

  std::vector<std::weak_ptr<T>> entries_;
  size_t prune_at_ = 0;
};

}  // namespace bellhop

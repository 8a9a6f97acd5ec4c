// ByTag: values that belong to single publishes, by channel and tag. Not synchronised.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <utility>

namespace bellhop {

template <typename Value>
class ByTag {
 public:
  void put(uint16_t channel, uint64_t tag, Value value) { values_[{channel, tag}] = std::move(value); }
  std::optional<Value> take(uint16_t channel, uint64_t tag) {
    auto node = values_.extract({channel, tag});
    if (!node) return {};
    return std::move(node.mapped());
  }
  // For a channel number that is opened again: its tags start over.
  void forget(uint16_t channel) {
    values_.erase(values_.lower_bound({channel, 0}), values_.upper_bound({channel, UINT64_MAX}));
  }

 private:
  std::map<std::pair<uint16_t, uint64_t>, Value> values_;
};

}  // namespace bellhop

// DeclarationList: declarations to repeat at a broker, each once, in the order in which they came first.
#pragma once

#include <algorithm>
#include <vector>

#include "proto/topology.h"

namespace bellhop {

class DeclarationList {
 public:
  static constexpr size_t count_max = 1024;
  static constexpr size_t declaration_bytes_max = 2048;

  bool has(const proto::TopologyMethod& declaration) const {
    return std::any_of(all_.begin(), all_.end(),
                       [&declaration](const auto& each) { return each.payload == declaration.payload; });
  }
  // False: the list has no room for it.
  bool add(const proto::TopologyMethod& declaration) {
    if (has(declaration)) return true;
    if (all_.size() == count_max || declaration.payload.size() > declaration_bytes_max) return false;
    all_.push_back(declaration);
    return true;
  }
  // Takes out what a delete or an unbind has undone. True: there was something.
  bool undo(const proto::TopologyMethod& removal) {
    return std::erase_if(all_, [&removal](const auto& each) { return removal.undoes(each); }) != 0;
  }
  const std::vector<proto::TopologyMethod>& all() const { return all_; }

 private:
  std::vector<proto::TopologyMethod> all_;
};

}  // namespace bellhop

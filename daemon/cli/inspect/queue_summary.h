// `peek --summary`: a queue's messages by their masked reason, each group with a selector that takes exactly
// its messages. In bounded memory.
#pragma once

#include <map>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "daemon/base/epoch.h"
#include "daemon/cli/inspect/selector.h"
#include "daemon/runs/reason_groups.h"

namespace bellhop {

class QueueSummary {
 public:
  // `given`, by which the messages were selected, must outlive it.
  explicit QueueSummary(const SelectorOptions& given) : given_(given) {}

  void add(const MessageView& message);
  // Both have the largest group first.
  std::string text() const;
  void add_to(nlohmann::ordered_json& json) const;

 private:
  struct Group {
    std::string id, reason, selector;
    GroupTotals totals;
  };
  std::vector<Group> sorted_groups() const;
  std::string selector_of(const Group& group, bool tries_reason) const;

  const SelectorOptions& given_;
  const int64_t now_ms_ = epoch_ms();
  std::map<std::string, Group> groups_;      // by id
  std::map<std::string, uint64_t> reasons_;  // how often each came as it is, while `reasons_bytes_` allows
  size_t reasons_bytes_ = 0;
  uint64_t ungrouped_ = 0;
};

}  // namespace bellhop

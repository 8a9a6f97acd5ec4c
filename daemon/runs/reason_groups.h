// Failures that differ only in numbers and ids are one *group*. `peek --summary` finds the groups among a
// queue's messages, and the status page among runs; both give a group the same id. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace bellhop {

inline constexpr size_t group_id_digits = 10;

// "timeout after 30 s calling bank-7" becomes "timeout after # s calling bank-#".
std::string masked_reason(std::string_view reason);
// Hexadecimal digits. People keep them in scripts, so they must stay the same in every release.
std::string group_id_of(std::string_view masked);

struct GroupTotals {
  uint64_t count = 0, payload_bytes = 0;
  int64_t oldest_ms = 0, newest_ms = 0;  // since 1970; 0: no member has a time

  void add(const GroupTotals& more);
};

}  // namespace bellhop

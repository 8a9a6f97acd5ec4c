// The `expiration` with which a message goes to the broker after it has waited in bellhop.
#pragma once

#include <algorithm>
#include <optional>
#include <string>

#include "proto/content_header.h"
#include "proto/table.h"

namespace bellhop {

// It ends at 0, which is not too late for a consumer that waits, and the broker dead-letters what is too
// late. Nothing: the message has no expiration, or an invalid one, which the broker is to refuse.
inline std::optional<std::string> remaining_expiration(const proto::ContentHeader& header,
                                                       uint64_t waited_ms) {
  const auto ms = proto::decimal_integer(header.text(proto::expiration));
  if (!ms || *ms < 0) return {};
  const auto life_ms = static_cast<uint64_t>(*ms);
  return std::to_string(life_ms - std::min(life_ms, waited_ms));
}

}  // namespace bellhop

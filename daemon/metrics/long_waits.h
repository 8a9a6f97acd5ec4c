// What has waited long for the broker or a store, as sessions report it (proxy/context/wait_account.h) and as
// `status`, the page and the gauges show it. Plain values.
#pragma once

#include <algorithm>
#include <array>
#include <compare>
#include <cstdint>
#include <map>
#include <string>

namespace bellhop {

// retry: the copy of a failed delivery, also for a dead letter or an undo. request: a get, a commit, or
// bellhop's own question.
enum class WaitKind : uint8_t { publish, delivery, hop, retry, park, request };
inline constexpr std::array wait_kind_names{"publish", "delivery", "hop", "retry", "park", "request"};

struct WaitSubject {
  WaitKind kind = WaitKind::publish;
  std::string queue = {};              // that the messages came from; empty: none
  std::string awaited = "the broker";  // or `store 'claims'`, or `a store`

  const char* kind_name() const { return wait_kind_names.at(static_cast<size_t>(kind)); }
  // NOLINTNEXTLINE(modernize-use-nullptr): clang-tidy 14 misreads the 0 that this compares with
  auto operator<=>(const WaitSubject&) const = default;
};

struct LongWait {
  uint64_t count = 0;
  uint64_t age_ms = 0;      // of the oldest
  std::string reason = {};  // of a refusal; empty: no answer has come

  void add(const LongWait& other) {
    count += other.count;
    age_ms = std::max(age_ms, other.age_ms);
    if (reason.empty()) reason = other.reason;
  }
};

using LongWaits = std::map<WaitSubject, LongWait>;

}  // namespace bellhop

// LargeBodies: where clients publish their large bodies, for `status` (docs/moving.md). Clients choose these
// names, so they are kept in a bounded table and never become metric labels. Any thread.
#pragma once

#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace bellhop {

class LargeBodies {
 public:
  static constexpr uint64_t body_bytes_min = 64 << 10;
  static constexpr size_t tracked_max = 64, shown_max = 10;

  // As the client named it, which is what a route matches.
  struct Target {
    std::string vhost, exchange;
    std::string queue;                 // only with the default exchange
    uint64_t messages = 0, bytes = 0;  // since it last entered the table
    uint64_t weight = 0;               // its bytes, plus the weight of the entry that it replaced
  };

  // In a full table a new target replaces the lightest and inherits its weight (the Space-Saving algorithm).
  // So a target with more than 1/64 of all bytes is always in the table.
  void count(std::string_view vhost, std::string_view exchange, std::string_view routing_key,
             uint64_t body_bytes);
  // At most `shown_max`, by bytes.
  std::vector<Target> busiest() const;

 private:
  mutable std::mutex mutex_;
  std::vector<Target> targets_;
};

}  // namespace bellhop

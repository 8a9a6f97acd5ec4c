// ProgressBar: one line on a terminal that shows how much of a payload is sent.
//
//   [##########          ]  50%  512.0 MiB  310.2 MiB/s
#pragma once

#include <chrono>
#include <cstdint>
#include <iosfwd>

namespace bellhop {

class ProgressBar {
 public:
  explicit ProgressBar(std::ostream& terminal) : terminal_(terminal) {}
  // Draws at most ten times a second, and when all is sent. `total_bytes` 0: not known, so there is no bar.
  void show(uint64_t sent_bytes, uint64_t total_bytes);
  // Wipes the line.
  void clear();

 private:
  using Clock = std::chrono::steady_clock;
  std::ostream& terminal_;
  const Clock::time_point began_ = Clock::now();
  Clock::time_point drawn_{};
  uint64_t drawn_bytes_ = 0;
};

}  // namespace bellhop

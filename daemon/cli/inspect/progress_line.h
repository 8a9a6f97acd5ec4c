// One line on a terminal that says how far a command is, once it has taken long enough to be noticed.
#pragma once

#include <chrono>
#include <ostream>
#include <utility>

namespace bellhop {

class ProgressLine {
 public:
  // Null: nobody watches.
  explicit ProgressLine(std::ostream* terminal) : terminal_(terminal) {}

  // Calls `text` a few times a second at most.
  template <typename Text>
  void show(const Text& text) {
    if (terminal_ == nullptr || Clock::now() < due_) return;
    due_ = Clock::now() + std::chrono::milliseconds(100);
    *terminal_ << '\r' << text() << "\x1b[K" << std::flush;
    is_drawn_ = true;
  }
  void clear() {
    if (std::exchange(is_drawn_, false)) *terminal_ << "\r\x1b[K" << std::flush;
  }

 private:
  using Clock = std::chrono::steady_clock;
  std::ostream* const terminal_;
  Clock::time_point due_ = Clock::now() + std::chrono::milliseconds(300);
  bool is_drawn_ = false;
};

}  // namespace bellhop

// OpenRuns: the runs that a worker has acknowledged without a hop, and whose hop may still follow. A run that
// stays open for too long is a loss (recent_losses.h). The owner's mutex guards all but may_have_any().
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <list>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>

namespace bellhop {

struct RunAtStep {
  std::string_view pipeline, step, run;
};

class OpenRuns {
 public:
  using Time = std::chrono::system_clock::time_point;

  struct Run {
    size_t hash = 0;  // of its RunAtStep
    size_t slot = 0;  // of its step, in counts_
    std::string queue;
    Time ended_at;
  };

  // Precondition: fewer than UINT16_MAX runs are open.
  void add(const RunAtStep& place, const std::string& queue, Time ended_at);
  // Any thread, without the mutex. While it is false, take() finds nothing for that step.
  bool may_have_any(std::string_view pipeline, std::string_view step) const {
    return counts_[slot_of(pipeline, step)].load(std::memory_order_relaxed) != 0;
  }
  std::optional<Run> take(const RunAtStep& place);
  // Precondition: a run is open.
  Run take_oldest();
  // The oldest comes first.
  const std::list<Run>& all() const { return runs_; }

 private:
  using Index = std::unordered_multimap<size_t, std::list<Run>::iterator>;

  static constexpr size_t step_slots = 1024;

  static size_t slot_of(std::string_view pipeline, std::string_view step);
  Run remove(Index::iterator entry);

  std::list<Run> runs_;
  Index by_hash_;
  std::array<std::atomic<uint16_t>, step_slots> counts_{};  // of runs_, by a hash of their step
};

}  // namespace bellhop

#include "daemon/claims/remote/stragglers.h"

#include <algorithm>
#include <vector>

namespace bellhop {

namespace {

constexpr size_t samples_min = 20, samples_max = 64;
constexpr uint64_t straggler_factor = 5;
// With too few samples a request gets a longer least wait, and the time that a slow link would need.
constexpr uint64_t unsure_factor = 4, slow_link_bytes_per_ms = 500;

uint64_t ninetieth_percentile(const std::deque<uint64_t>& samples) {
  std::vector<uint64_t> sorted(samples.begin(), samples.end());
  std::sort(sorted.begin(), sorted.end());
  return sorted[sorted.size() * 9 / 10];
}

}  // namespace

Stragglers::Stragglers(uint32_t timeout_ms) : wait_ms_min_(std::max<uint64_t>(1000, timeout_ms / 30)) {}

size_t Stragglers::class_of(uint64_t bytes) {
  size_t index = 0;
  for (uint64_t bound = uint64_t{256} << 10; bytes > bound && index + 1 < size_classes; bound *= 4) index++;
  return index;
}

void Stragglers::note_success(Direction direction, uint64_t bytes, uint64_t took_ms) {
  std::deque<uint64_t>& recent = recent_ms_[static_cast<size_t>(direction)][class_of(bytes)];
  recent.push_back(took_ms);
  if (recent.size() > samples_max) recent.pop_front();
  has_written_ |= direction == Direction::write;
  budget_ = std::min(budget_ + 1, budget_max);
}

bool Stragglers::is_straggler(Direction direction, uint64_t bytes, uint64_t running_bytes,
                              uint64_t age_ms) const {
  // A read goes on where it was, so a wrong guess costs little. A write sends everything again.
  if (age_ms < wait_ms_min_ || (direction == Direction::write && !has_written_)) return false;
  const auto& by_size = recent_ms_[static_cast<size_t>(direction)];
  size_t index = class_of(bytes);
  if (by_size[index].size() < samples_min &&
      age_ms < std::max(unsure_factor * wait_ms_min_, running_bytes / slow_link_bytes_per_ms))
    return false;
  while (index != 0 && by_size[index].empty()) index--;  // it takes at least as long as smaller ones
  return by_size[index].empty() || age_ms >= straggler_factor * ninetieth_percentile(by_size[index]);
}

bool Stragglers::take_repeat() {
  if (budget_ < repeat_cost) return false;
  budget_ -= repeat_cost;
  return true;
}

void Stragglers::refund_repeat() {
  budget_ = std::min(budget_ + repeat_cost, budget_max);
}

}  // namespace bellhop

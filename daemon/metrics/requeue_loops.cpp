#include "daemon/metrics/requeue_loops.h"

namespace bellhop {

void RequeueLoops::count(const std::string& pipeline, const std::string& step, const std::string& run,
                         Clock::time_point now) {
  const std::lock_guard lock(mutex_);
  auto& runs = runs_by_step_[{pipeline, step}];
  // Only quiet runs make room. If thousands loop in turn, evicting the oldest would keep every count at 1.
  if (runs.size() == runs_of_step_max && !runs.contains(run) &&
      std::erase_if(runs, [now](const auto& each) { return now - each.second.latest > shown_for; }) == 0)
    return;
  Requeues& requeues = runs[run];
  // Messages without a slip share one count, which occasional requeues must not fill.
  if (run.empty() && now - requeues.latest > shown_for) requeues.count = 0;
  requeues = {requeues.count + 1, now};
}

std::vector<RequeueLoops::Loop> RequeueLoops::current(Clock::time_point now) const {
  const std::lock_guard lock(mutex_);
  std::vector<Loop> loops;
  for (const auto& [step, runs] : runs_by_step_) {
    Loop longest;
    for (const auto& [run, requeues] : runs) {
      if (requeues.count > longest.requeues && now - requeues.latest <= shown_for)
        longest = {step.first, step.second, run, requeues.count};
    }
    if (longest.requeues >= requeues_min) loops.push_back(std::move(longest));
  }
  return loops;
}

}  // namespace bellhop
